//! Workers that count words, and a member that gives them work. On the first machine, and then on any other:
//!
//! ```text
//! export CLUSTER_SECRET=$(openssl rand -hex 32)
//! NODE_NAME=worker1 cargo run --example jobs
//! NODE_NAME=boss CLUSTER_SEEDS=worker1@192.168.1.10:4369 cargo run --example jobs -- worker1 "a text"
//! ```

use std::time::Duration;

use meetpoint_cluster::{Builder, Message, Priority, Received};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Builder::from_env()?.start().await?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [worker, text] = &arguments[..] else {
        cluster.serve("count", |job: Received| async move {
            let words = String::from_utf8_lossy(&job.payload).split_whitespace().count();
            println!("{words} words for {}", job.from_name);
            job.answer(words.to_string());
        })?;
        println!("waiting for jobs");
        tokio::signal::ctrl_c().await?;
        cluster.stop().await;
        return Ok(());
    };
    let mut watch = cluster.watch();
    while !cluster.alive().iter().any(|member| member.name == *worker) {
        watch.next().await;
    }
    let job = Message::new("count", text.clone()).priority(Priority::High);
    let answer = cluster.request_within(worker, job, Duration::from_secs(30)).await?;
    println!("{worker} says {}", String::from_utf8_lossy(&answer));
    cluster.stop().await;
    Ok(())
}
