//! A program that embeds the SDK with default settings, as a process on a machine of the lab. It echoes the streams of other nodes, and
//! keeps one stream to each of its peers.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use meetpoint::{EffectiveNetwork, Node};
use meetpoint_lab::{Host, Process};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

/// Variable with the name, the server's URL, the join token and the peers. Only [`Program::start`] sets it.
const ARGS_VARIABLE: &str = "PROGRAM_ARGS";
const SEND_INTERVAL: Duration = Duration::from_millis(20);
/// With more messages unanswered, a stream has paused. Unlike a duration, this count does not grow while the whole machine stalls.
const MAX_UNANSWERED: u64 = 50;
/// Echoes and addresses are reported about once a second.
const ECHOES_PER_REPORT: u64 = 50;
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Program(Process);

impl Program {
    pub(super) fn start(host: &Host, name: &str, url: &str, token: &str, peers: &[&str]) -> Self {
        let mut command = host.command(std::env::current_exe().expect("a test executable"));
        command.args(["private_to_public::program::main", "--ignored", "--nocapture"]);
        command.env(ARGS_VARIABLE, [&[name, url, token], peers].concat().join(" "));
        Self(Process::spawn(name, &mut command).expect("it starts"))
    }

    /// Waits for the next line with these words.
    #[track_caller]
    pub(super) fn expect(&mut self, words: &str) {
        if let Err(error) =
            self.0.expect_line(words, 2 * STEP_TIMEOUT, |line| line.contains(words).then_some(()))
        {
            panic!("{error}");
        }
    }
}

#[tokio::test]
#[ignore = "not a test: the main function of a program that tests start"]
async fn main() {
    let Ok(args) = std::env::var(ARGS_VARIABLE) else { return };
    let args: Vec<&str> = args.split(' ').collect();
    let [name, url, token, ref peers @ ..] = args[..] else { panic!("too few arguments") };
    let node = Node::builder(url).name(name).join_token(token).start().await.expect("the node joins");
    if matches!(node.network(), Some((_, EffectiveNetwork::Private))) {
        println!("the cluster is private");
    }
    tokio::join!(
        echo(&node),
        report_addresses(&node),
        join_all(peers.iter().map(|peer| stream(&node, peer)))
    );
}

async fn echo(node: &Node) {
    while let Some(connection) = node.accept().await {
        println!("accepted {}", connection.peer_name());
        tokio::spawn(async move {
            let (mut send, mut recv) = connection.accept_bi().await.expect("a stream");
            tokio::io::copy(&mut recv, &mut send).await
        });
    }
}

async fn report_addresses(node: &Node) {
    loop {
        for addr in node.observed_addrs().await {
            println!("observed at {addr}");
        }
        sleep(REPORT_INTERVAL).await;
    }
}

/// Sends numbered messages on one stream. Panics if the stream breaks or pauses.
async fn stream(node: &Node, peer: &str) {
    let connection = node.connect_when_present(peer).await.expect("a connection");
    let (mut send, mut recv) = connection.open_bi().await.expect("a stream");
    let echoed = Cell::new(0);
    let sending = async {
        for number in 0..u64::MAX {
            assert!(connection.has_path(), "the path to {peer} is lost");
            assert!(number - echoed.get() <= MAX_UNANSWERED, "the stream to {peer} pauses");
            send.write_u64(number).await.expect("the stream is open");
            sleep(SEND_INTERVAL).await;
        }
    };
    let receiving = async {
        for number in 0..u64::MAX {
            assert_eq!(recv.read_u64().await.expect("an echo"), number);
            echoed.set(number);
            if number % ECHOES_PER_REPORT == 0 {
                let path = *connection.path().borrow();
                println!("{peer} echoes, {} at {}", path.kind.as_str(), path.remote);
            }
        }
    };
    tokio::join!(sending, receiving);
}
