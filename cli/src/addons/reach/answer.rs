//! The request handlers of `meetpoint up`: they serve the streams that other nodes open.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Connection, Node};
use tokio::io::AsyncWrite;
use tokio::time::timeout;
use tokio_util::io::SyncIoBridge;

use super::credit::OfferConnection;
use super::files::TransferMode;
use super::in_order::InOrder;
use super::internet::exit;
use super::local_service::{Local, connect, splice_local};
use super::offer_table::{OfferTable, UseGuard};
use super::offer_user::{InboxReader, OfferUser};
use super::stream::{Framing, Stream};
use super::wire::{self, Ask, EXIT_PREFIX, OpenResponse};

/// Timeout for the request on a new stream, and for connecting to the offered service.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves all streams of a connection.
pub(super) async fn serve_user(
    table: Arc<OfferTable>,
    node: Arc<Node>,
    connection: Connection,
    framing: Framing,
) {
    let user = OfferUser::from(&connection);
    let offers = OfferConnection::new(connection, framing);
    let serve = async |stream| {
        if let Err(error) = answer(&table, &node, &user, offers.stream(stream)).await {
            tracing::debug!(peer = user.name, %error, "connection to offered service failed");
        }
    };
    let mut uses = InOrder::new();
    while let Ok(stream) = uses.until(offers.connection().accept_bi()).await {
        uses.add(serve(stream));
    }
}

async fn answer(
    table: &Arc<OfferTable>,
    node: &Node,
    user: &OfferUser,
    mut stream: Stream,
) -> io::Result<()> {
    match timeout(ANSWER_TIMEOUT, wire::read(&mut stream.recv)).await?? {
        Ask::List => {
            wire::write(
                &mut stream.send,
                &OpenResponse::Offers(table.offers_for(user, node.is_restricted())),
            )
            .await?;
        }
        Ask::Open(asked) if asked.starts_with(EXIT_PREFIX) => {
            return exit::serve(table, node, user, &asked[EXIT_PREFIX.len()..], stream).await;
        }
        Ask::Open(offer) => match open(table, user, &offer).await {
            Ok((in_use, local)) => {
                wire::write(&mut stream.send, &OpenResponse::Opened).await?;
                return splice_local(local, stream, user.denied(&in_use.offers)).await;
            }
            Err(reason) => refuse(&mut stream.send, reason).await?,
        },
        Ask::Files => return take_files(table, user, stream, TransferMode::Together).await,
        Ask::EachFile | Ask::Tree => return take_files(table, user, stream, TransferMode::Each).await,
    }
    wire::finish(&mut stream.send).await;
    Ok(())
}

/// Receives files, if their sender is accepted or the user agrees.
async fn take_files(
    table: &OfferTable,
    user: &OfferUser,
    mut stream: Stream,
    transfer_mode: TransferMode,
) -> io::Result<()> {
    let (inbox, sender) = match table.inbox_for(user) {
        Ok(found) => found,
        Err(reason) => return refuse(&mut stream.send, reason).await,
    };
    wire::write(&mut stream.send, &OpenResponse::Opened).await?;
    let from = InboxReader { user: user.clone(), files: SyncIoBridge::new(stream.recv) };
    let to = SyncIoBridge::new(stream.send);
    let receiving = tokio::task::spawn_blocking(move || {
        let mut to = to;
        let received = inbox.receive(&sender, transfer_mode, from, &mut to);
        (received, to.into_inner())
    });
    let (received, mut send) = receiving.await?;
    wire::finish(&mut send).await;
    tracing::info!(node = user.name, files = ?received?, "received files");
    Ok(())
}

/// Connects to an offer.
pub(super) async fn open(
    table: &Arc<OfferTable>,
    user: &OfferUser,
    offer: &str,
) -> Result<(UseGuard, Local), String> {
    let (in_use, address) = table.take(user, offer)?;
    let name = table.name();
    let connecting = timeout(ANSWER_TIMEOUT, connect(&address)).await;
    let local = connecting.map_err(|_| format!("timed out connecting to offer {offer} on {name}"))?;
    let local = local.map_err(|error| format!("failed to connect to offer {offer} on {name}: {error}"))?;
    Ok((in_use, local))
}

/// Sends a refusal with its reason, and finishes the stream.
pub(super) async fn refuse(send: &mut (impl AsyncWrite + Unpin), reason: String) -> io::Result<()> {
    wire::write(send, &OpenResponse::Refused(reason)).await?;
    wire::finish(send).await;
    Ok(())
}
