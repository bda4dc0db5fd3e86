//! A shop that goes on selling while its members are killed.
//!
//! ```text
//! cargo run -p meetpoint-cluster --features seed --example shop
//! ```
//!
//! starts five members on this machine, and kills one of them every few seconds. A supervisor starts it again. Customers put goods into
//! their carts, which are sessions, and pay, which is a transaction over two members. One member at a time leads the night shift. It ends
//! with Ctrl-C, or after `SECONDS`, and then counts whether anything was lost. It prints where the dashboard is; see the page Members
//! there.

mod book;
mod member;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use meetpoint_cluster::{Call, Cluster, Event, TransactionError};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use book::Book;

type Failure = Box<dyn std::error::Error + Send + Sync>;

const MEMBERS: [&str; 5] = ["anna", "ben", "clara", "dora", "emil"];
const CUSTOMERS: u64 = 20;
/// How long a sale may be in doubt at most.
const IN_DOUBT_TIMEOUT: Duration = Duration::from_secs(15);
/// Time between two kills.
const KILL_INTERVAL: Duration = Duration::from_secs(7);

/// The sales as the customers have seen them.
#[derive(Default)]
struct Sales {
    carts: AtomicU64,
    sold: AtomicU64,
    declined: AtomicU64,
    lost: AtomicU64,
    is_closed: AtomicBool,
    /// The members may end.
    is_counted: AtomicBool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let folder = match std::env::var_os("SHOP_FOLDER") {
        Some(folder) => return member::run(&PathBuf::from(folder)).await,
        None => std::env::temp_dir().join(format!("meetpoint-shop-{}", std::process::id())),
    };
    std::fs::create_dir_all(&folder)?;
    let outcome = open(&folder).await;
    std::fs::remove_dir_all(&folder)?;
    outcome
}

async fn open(folder: &Path) -> Result<(), Failure> {
    let port = std::env::var("PORT").map_or(Ok(4390), |port| port.parse())?;
    let owner = Cluster::builder("owner")
        .host("127.0.0.1")
        .port(port)
        .secret("only for this machine, and for a while");
    let owner = owner.data(folder.join("owner")).start().await?;
    let token = std::fs::read_to_string(folder.join("owner/viewer-token"))?;
    println!("dashboard: http://127.0.0.1:{port}/#/members with the token {}", token.trim());

    let sales = Arc::new(Sales::default());
    let staff: Vec<_> = MEMBERS
        .iter()
        .map(|name| tokio::spawn(employ(name, owner.clone(), folder.to_owned(), sales.clone())))
        .collect();
    let opened = async {
        while owner.alive().iter().filter(|member| member.metadata.contains_key("services")).count()
            < MEMBERS.len()
        {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(60), opened).await?;
    let customers: Vec<_> =
        (0..CUSTOMERS).map(|number| tokio::spawn(shop(number, owner.clone(), sales.clone()))).collect();
    let length =
        std::env::var("SECONDS").ok().and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    tokio::select! {
        () = report(&owner, &sales) => {}
        () = sleep(length.unwrap_or(Duration::MAX)) => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    sales.is_closed.store(true, Relaxed);
    for customer in customers {
        customer.await?;
    }
    let counted = count(folder, &sales).await;
    sales.is_counted.store(true, Relaxed);
    for member in staff {
        member.await??;
    }
    owner.stop().await;
    counted
}

/// Keeps a member running, and kills it from time to time.
async fn employ(
    name: &'static str,
    owner: Cluster,
    folder: PathBuf,
    sales: Arc<Sales>,
) -> Result<(), Failure> {
    let place = MEMBERS.iter().position(|member| *member == name).unwrap_or(0) as u32;
    let mut next = Instant::now() + KILL_INTERVAL * (place + 1);
    let mut running = start(name, &owner, &folder)?;
    while !sales.is_counted.load(Relaxed) {
        if Instant::now() > next && !sales.is_closed.load(Relaxed) {
            println!("{name} is killed");
            running.kill().await?;
            next += KILL_INTERVAL * MEMBERS.len() as u32;
            running = start(name, &owner, &folder)?;
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(running.kill().await?)
}

fn start(name: &str, owner: &Cluster, folder: &Path) -> Result<Child, Failure> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env("SHOP_FOLDER", folder).envs(owner.add_node(name)?);
    Ok(command.kill_on_drop(true).stdin(Stdio::null()).spawn()?)
}

/// A customer puts one thing after the other into the cart, and pays for each.
async fn shop(number: u64, owner: Cluster, sales: Arc<Sales>) {
    let name = format!("customer {number}");
    let member = |number: u64| MEMBERS[number as usize % MEMBERS.len()];
    for wanted in 1_u64.. {
        if sales.is_closed.load(Relaxed) {
            return;
        }
        // Setting the number of items is idempotent.
        let call = Call::new("cart", wanted.to_string()).key(name.clone()).repeatable();
        match owner.call_with(call).await.map(|answer| String::from_utf8_lossy(&answer).into_owned()) {
            Ok(before) if before == (wanted - 1).to_string() || before == wanted.to_string() => {
                sales.carts.fetch_add(1, Relaxed);
            }
            other => {
                println!("{name} wants {wanted} things in the cart, and there were {other:?}");
                sales.lost.fetch_add(1, Relaxed);
            }
        }
        let (seller, cashier) = (member(number), member(number + 1 + wanted % 4));
        let payment = owner.transaction().add(seller, "shelf", "-1").add(cashier, "till", "1");
        match payment.within(Duration::from_secs(2)).commit().await {
            Ok(_) => sales.sold.fetch_add(1, Relaxed),
            // The payment may be committed; the final count includes it.
            Err(TransactionError::Unknown(error)) => panic!("the owner is here: {error}"),
            Err(_) => sales.declined.fetch_add(1, Relaxed),
        };
    }
}

/// Prints the progress and the cluster's events.
async fn report(owner: &Cluster, sales: &Sales) {
    let mut watch = owner.watch();
    let mut next = Instant::now();
    loop {
        match timeout(next.saturating_duration_since(Instant::now()), watch.next()).await {
            Ok(Some(Event::Suspected(member))) => println!("{} does not answer", member.name),
            Ok(Some(Event::Down { member, .. })) => println!("{} is gone", member.name),
            Ok(Some(Event::Up { member, .. })) => println!("{} is here", member.name),
            Ok(Some(_)) => {}
            Ok(None) => return,
            Err(_) => {
                next += Duration::from_secs(1);
                let leader = owner.state().get("night-shift").unwrap_or_default();
                println!(
                    "{} things in carts, {} sold, {} payments declined, {} carts lost; {} leads the night shift",
                    sales.carts.load(Relaxed),
                    sales.sold.load(Relaxed),
                    sales.declined.load(Relaxed),
                    sales.lost.load(Relaxed),
                    String::from_utf8_lossy(&leader),
                );
            }
        }
    }
}

/// Compares what customers have seen with what the members have written down.
async fn count(folder: &Path, sales: &Sales) -> Result<(), Failure> {
    let books = || -> Result<Vec<Book>, Failure> {
        let files = MEMBERS
            .iter()
            .flat_map(|name| ["shelf", "till"].map(|kind| folder.join(format!("{name}-{kind}"))));
        files.map(|file| Ok(Book::open(file)?)).collect()
    };
    let settled = async {
        while books()?.iter().any(Book::has_reserved) {
            sleep(Duration::from_millis(100)).await;
        }
        Ok::<_, Failure>(())
    };
    timeout(IN_DOUBT_TIMEOUT, settled).await.map_err(|_| "some payments are still in doubt")??;
    let (goods, money) =
        books()?.chunks(2).fold((0, 0), |sum, pair| (sum.0 - pair[0].balance(), sum.1 + pair[1].balance()));
    let (sold, lost) = (sales.sold.load(Relaxed), sales.lost.load(Relaxed));
    println!(
        "{goods} things have left the shelves, {money} coins are in the tills, customers have paid for {sold}; {lost} carts were lost"
    );
    if goods == money && u64::try_from(money)? == sold && lost == 0 {
        Ok(())
    } else {
        Err("something was lost".into())
    }
}
