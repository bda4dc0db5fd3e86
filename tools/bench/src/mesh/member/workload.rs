//! Runs a member's commands from standard input, one per line.
//!
//! | Command | Effect |
//! |---|---|
//! | `start NUMBER` | Starts the node, which accepts all connections. |
//! | `dial COUNT` | Starts connecting to all other members, without retrying after a failure. |
//! | `report` | Prints the state of the connection to each member, in the order of their numbers. |
//!
//! Each command finally prints `done`. `tools/bench/iroh` compiles this file too, so everything
//! that is specific to one library belongs in the parent module.

use std::io;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::{Connection, Node, Outcome, accept_all, connect, is_direct, start};

/// The time between two datagrams on each connection.
const SEND_INTERVAL: Duration = Duration::from_secs(1);

enum State {
    Dialing,
    Connected(Connection),
    Failed,
}

/// Runs commands until standard input is closed. Blocks the calling thread between commands.
pub(crate) async fn run() -> Outcome {
    let mut member: Option<(u8, Node)> = None;
    let mut states: Vec<watch::Receiver<State>> = Vec::new();

    for line in io::stdin().lines() {
        let line = line?;
        match (line.split_once(' ').unwrap_or((line.as_str(), "")), &member) {
            (("start", number), None) => {
                let number = number.parse()?;
                let node = start(number).await?;
                tokio::spawn(accept_all(node.clone()));
                member = Some((number, node));
            }
            (("dial", count), Some((own, node))) => {
                for peer in 0..count.parse()? {
                    let (sender, receiver) = watch::channel(State::Dialing);
                    states.push(receiver);
                    if peer != *own {
                        tokio::spawn(keep_connected(node.clone(), peer, sender));
                    }
                }
            }
            (("report", ""), _) => {
                for state in &states {
                    println!("{}", describe(&state.borrow()));
                }
            }
            _ => return Err(format!("unexpected command {line:?}").into()),
        }
        println!("done");
    }

    Ok(())
}

/// Keeps an incoming connection open.
pub(super) async fn discard_datagrams(connection: Connection) {
    while connection.read_datagram().await.is_ok() {}
}

async fn keep_connected(node: Node, peer: u8, state: watch::Sender<State>) {
    if let Ok(connection) = connect(&node, peer).await {
        state.send_replace(State::Connected(connection.clone()));

        while connection.send_datagram(b"here".as_slice().into()).is_ok() {
            sleep(SEND_INTERVAL).await;
        }
    }

    state.send_replace(State::Failed);
}

fn describe(state: &State) -> &'static str {
    match state {
        State::Dialing => "dialing",
        State::Connected(connection) if is_direct(connection) => "direct",
        State::Connected(_) => "relayed",
        State::Failed => "failed",
    }
}
