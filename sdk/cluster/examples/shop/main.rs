//! A shop that goes on selling while its members and servers are killed.
//!
//! ```text
//! cargo run --example shop
//! ```
//!
//! starts three servers and five members on this machine, kills one of them every few seconds, and starts it again. Customers put goods
//! into their carts, which are sessions, pay, which is a transaction over two members, and order through a log. The members share the orders
//! as a group, and append a parcel for each to another log. One member at a time leads the night shift. It ends with Ctrl-C, or after
//! `SECONDS`, and then counts whether anything was lost. It prints where the dashboard is; see the pages Members and Logs there.

mod book;
mod member;
mod server;
mod staff;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_cluster::logs::{Log, LogError, NewEntry};
use meetpoint_cluster::{Call, Cluster, Event, TransactionError};
use tokio::time::{sleep, timeout};

use book::Book;
use server::SERVERS;
use staff::{MEMBERS, Staff};

type Failure = Box<dyn std::error::Error + Send + Sync>;

const CUSTOMERS: u64 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the shop may take to open, and to finish the last payments and orders.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The sales as the customers have seen them.
#[derive(Default)]
struct Sales {
    carts: AtomicU64,
    sold: AtomicU64,
    declined: AtomicU64,
    /// Payments whose outcome the customer has not learned, because a server was killed.
    unknown: AtomicU64,
    ordered: AtomicU64,
    lost: AtomicU64,
    is_closed: AtomicBool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let port = std::env::var("PORT").map_or(Ok(4390), |port| port.parse())?;
    if let (Some(folder), Ok(role)) =
        (std::env::var_os("SHOP_FOLDER").map(PathBuf::from), std::env::var("SHOP_ROLE"))
    {
        return match SERVERS.iter().position(|name| *name == role) {
            Some(index) => server::run(&folder, port, index).await,
            None => member::run(staff::member(&role, &folder, port)?, &folder).await,
        };
    }
    let folder = std::env::temp_dir().join(format!("meetpoint-shop-{}", std::process::id()));
    std::fs::create_dir_all(&folder)?;
    let mut staff = Staff::new(&folder);
    let outcome = run(&mut staff, &folder, port).await;
    staff.stop().await?;
    std::fs::remove_dir_all(&folder)?;
    outcome
}

async fn run(staff: &mut Staff, folder: &Path, port: u16) -> Result<(), Failure> {
    let owner = timeout(2 * STEP_TIMEOUT, open(staff, folder, port)).await??;
    let token = std::fs::read_to_string(folder.join(SERVERS[0]).join("viewer-token"))?;
    println!("dashboard: http://127.0.0.1:{port}/#/logs with the token {}", token.trim());
    let (orders, sales) = (owner.log("orders").await?, Arc::new(Sales::default()));
    let customers: Vec<_> = (0..CUSTOMERS)
        .map(|number| tokio::spawn(shop(number, owner.clone(), orders.clone(), sales.clone())))
        .collect();
    let length =
        std::env::var("SECONDS").ok().and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    tokio::select! {
        () = report(&owner, &sales) => {}
        failed = staff.kill_in_turn() => failed?,
        () = sleep(length.unwrap_or(Duration::MAX)) => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    sales.is_closed.store(true, Relaxed);
    for customer in customers {
        customer.await??;
    }
    count_payments(folder, &sales).await?;
    count_parcels(&owner, &orders, &sales).await?;
    owner.stop().await;
    Ok(())
}

/// Starts the servers and the members, and joins them as the owner.
async fn open(staff: &mut Staff, folder: &Path, port: u16) -> Result<Cluster, Failure> {
    std::fs::write(folder.join("secret"), "only for this machine, and for a while")?;
    SERVERS.into_iter().try_for_each(|name| staff.start(name))?;
    while !SERVERS.iter().all(|name| folder.join(name).join("join-token").exists()) {
        sleep(POLL_INTERVAL).await;
    }
    let owner = staff::member("owner", folder, port)?.start().await?;
    MEMBERS.into_iter().try_for_each(|name| staff.start(name))?;
    while owner.alive().iter().filter(|member| member.metadata.contains_key("services")).count()
        < MEMBERS.len()
    {
        sleep(POLL_INTERVAL).await;
    }
    Ok(owner)
}

/// A customer puts one thing after the other into the cart, pays for each, and orders it.
async fn shop(number: u64, owner: Cluster, orders: Log, sales: Arc<Sales>) -> Result<(), LogError> {
    let name = format!("customer {number}");
    let member = |number: u64| MEMBERS[number as usize % MEMBERS.len()];
    for wanted in 1_u64.. {
        if sales.is_closed.load(Relaxed) {
            break;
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
            Err(TransactionError::Unknown(_)) => sales.unknown.fetch_add(1, Relaxed),
            Err(_) => sales.declined.fetch_add(1, Relaxed),
        };
        // The append outlasts the loss of a server by itself. With the id, the customer could also repeat it.
        let order = format!("thing {wanted} for {name}");
        orders.append(NewEntry::new(order.clone()).id(order)).await?;
        sales.ordered.fetch_add(1, Relaxed);
    }
    Ok(())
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
                    "{} things in carts, {} sold, {} payments declined, {} orders, {} carts lost; {} leads the night shift",
                    sales.carts.load(Relaxed),
                    sales.sold.load(Relaxed),
                    sales.declined.load(Relaxed),
                    sales.ordered.load(Relaxed),
                    sales.lost.load(Relaxed),
                    String::from_utf8_lossy(&leader),
                );
            }
        }
    }
}

/// Compares what customers have seen with what the members have written down.
async fn count_payments(folder: &Path, sales: &Sales) -> Result<(), Failure> {
    let books = || -> Result<Vec<Book>, Failure> {
        let files = MEMBERS
            .iter()
            .flat_map(|name| ["shelf", "till"].map(|kind| folder.join(format!("{name}-{kind}"))));
        files.map(|file| Ok(Book::open(file)?)).collect()
    };
    let settled = async {
        while books()?.iter().any(Book::has_reserved) {
            sleep(POLL_INTERVAL).await;
        }
        Ok::<_, Failure>(())
    };
    timeout(STEP_TIMEOUT, settled).await.map_err(|_| "some payments are still in doubt")??;
    let (goods, money) =
        books()?.chunks(2).fold((0, 0), |sum, pair| (sum.0 - pair[0].balance(), sum.1 + pair[1].balance()));
    let (sold, lost) = (sales.sold.load(Relaxed), sales.lost.load(Relaxed));
    println!(
        "{goods} things have left the shelves, {money} coins are in the tills, customers have paid for {sold}; {lost} carts were lost"
    );
    if goods == money && (sold..=sold + sales.unknown.load(Relaxed)).contains(&money.try_into()?) && lost == 0
    {
        Ok(())
    } else {
        Err("something was lost".into())
    }
}

/// Compares the orders with the parcels.
async fn count_parcels(owner: &Cluster, orders: &Log, sales: &Sales) -> Result<(), Failure> {
    let packed = async {
        while orders.info().await?.groups.iter().any(|group| group.behind > 0) {
            sleep(POLL_INTERVAL).await;
        }
        Ok::<_, LogError>(())
    };
    timeout(STEP_TIMEOUT, packed).await.map_err(|_| "some orders are not packed")??;
    let (placed, packed) = (payloads(orders).await?, payloads(&owner.log("parcels").await?).await?);
    let ordered = sales.ordered.load(Relaxed);
    println!(
        "customers have placed {ordered} orders, the log has {}, and {} parcels were packed",
        placed.len(),
        packed.len()
    );
    if placed == packed && placed.len() as u64 == ordered {
        Ok(())
    } else {
        Err("an order was lost or doubled".into())
    }
}

/// The payloads of all entries, sorted.
async fn payloads(log: &Log) -> Result<Vec<Bytes>, LogError> {
    let (mut reader, mut payloads) = (log.read_from(1).await?, Vec::new());
    while let Some(entry) = reader.try_next().await? {
        payloads.push(entry.payload);
    }
    payloads.sort();
    Ok(payloads)
}
