//! One of the members that sell.

use std::path::Path;
use std::time::Duration;

use meetpoint_cluster::logs::NewEntry;
use meetpoint_cluster::{Builder, Cluster, Received};
use tokio::time::sleep;

use crate::Failure;
use crate::book::Book;

pub(crate) async fn run(builder: Builder, folder: &Path) -> Result<(), Failure> {
    let member = builder.start().await?;
    let name = member.node().name().to_owned();
    for kind in ["shelf", "till"] {
        member.participant(kind, Book::open(folder.join(format!("{name}-{kind}")))?).await?;
    }
    let here = member.clone();
    let cart = move |call| {
        let member = here.clone();
        async move { fill(&member, call).await.unwrap_or_else(|error| error.to_string()) }
    };
    member.service("cart").serve(cart).await?;
    tokio::try_join!(pack(&member), lead_at_night(&member)).map(drop)
}

/// Packs a parcel for each order that this member gets. If it is killed before its acknowledgement, another member gets the order too; the id
/// makes one parcel of both.
async fn pack(member: &Cluster) -> Result<(), Failure> {
    let (mut orders, parcels) =
        (member.log("orders").await?.group("packing").await?, member.log("parcels").await?);
    loop {
        let order = orders.next().await?;
        parcels.append(NewEntry::new(order.payload.clone()).id(order.number.to_string())).await?;
        order.ack().await?;
    }
}

async fn lead_at_night(member: &Cluster) -> Result<(), Failure> {
    loop {
        let shift = member.leader("night-shift").await?;
        member.state().set("night-shift", member.node().name().to_owned()).await?;
        tokio::select! {
            () = shift.lost() => {}
            // Somebody else may have the next one.
            () = sleep(Duration::from_secs(20)) => shift.release().await,
        }
    }
}

/// Puts as many things into a customer's cart as are wanted, and says how many there were.
async fn fill(member: &Cluster, call: Received) -> Result<String, Failure> {
    let customer = call.key.as_ref().ok_or("a cart belongs to a customer")?;
    let customer = std::str::from_utf8(customer)?;
    let before = member.sessions().get(customer).await?.unwrap_or_else(|| "0".into());
    member.sessions().put(customer, call.payload).await?;
    Ok(String::from_utf8_lossy(&before).into_owned())
}
