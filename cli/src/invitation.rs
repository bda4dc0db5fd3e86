//! The protocol between `meetpoint invite` and `meetpoint login URL INVITATION`.
//!
//! An invitation is a short-lived join token for a single machine. `meetpoint invite` runs a
//! temporary node with a name derived from the invitation. The invited machine connects to that
//! node and receives a long-lived join token over the encrypted connection.
//!
//! The temporary node's name is visible to the rest of the cluster, so knowing the name proves
//! nothing. Instead, each side authenticates with a signature made with the invitation's key. This
//! prevents other nodes from stealing the long-lived token or handing out a fake one.
//!
//! Invitations created through the REST API do not involve a temporary node. They are redeemed
//! directly with the server (see `join::own_token`).

use std::io;
use std::time::Duration;

use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint::{
    ConnectError, Connection, Fingerprint, Node, NodeId, OpenError, Protocol, RecvStream, SendStream,
    ServerStream, ServerUrl, StartError, open_pinned_stream,
};
use meetpoint_io::http::{Request, exchange};
use meetpoint_proto::name::NodeName;
use meetpoint_proto::{Code, JoinToken, PublicKey, Signature};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::args::JoinArgs;
use crate::args::typed_invitation::TypedInvitation;
use crate::exit::Failure;
use crate::framing;
use crate::join;

/// The protocol (ALPN) of these connections.
pub(crate) const PROTOCOL: &str = "invitation/1";
/// Timeout for each step: joining, finding a path, and an answer.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest status that is read. It lists the server's clusters and warnings.
const MAX_STATUS_BYTES: usize = 1 << 20;

impl TypedInvitation {
    /// The token, which the server's certificate completes.
    pub(crate) async fn token(&self, args: &JoinArgs) -> Result<JoinToken, Failure> {
        let short = match self {
            Self::Whole(token) => return Ok(token.clone()),
            Self::Short(short) => short,
        };
        let url = args.rendezvous.first().map(String::as_str).unwrap_or_default();
        let server: ServerUrl = url.parse().map_err(Failure::usage)?;

        // No server has this fingerprint, so only a trusted certificate is accepted.
        let unknown = Fingerprint::from_bytes([0; Fingerprint::LEN]);
        let opened = open_pinned_stream(&server, &[unknown].into_iter().collect(), false).await;
        let is_trusted = opened.is_ok();
        let found = match opened {
            Ok(stream) => reported_fingerprint(&server, stream).await,
            Err(OpenError::PinMismatch { found, .. }) => Some(found),
            Err(error) => return Err(Failure::no_server(error)),
        };

        if let Some(found) = found.filter(|found| short.is_for(found)) {
            return Ok(short.complete(found));
        }
        // An older server may not report its fingerprint, and its invitations need no host proof.
        let unpinned = short.complete(unknown);
        if is_trusted && !unpinned.requires_host_proof() {
            return Ok(unpinned);
        }

        Err(Failure::usage(format!(
            "the invitation does not match the server at {url}; check it for typos, or copy the \
             command from `meetpoint invite` again. If the invitation is correct, someone may be \
             intercepting the connection (no credentials were sent)"
        )))
    }
}

/// Returns the fingerprint in the server's status. The host may be a proxy with another key.
async fn reported_fingerprint(server: &ServerUrl, stream: ServerStream) -> Option<Fingerprint> {
    let request = Request::get(server.authority(), "/v1/status").close();
    let response = timeout(STEP_TIMEOUT, exchange(stream, &request, MAX_STATUS_BYTES)).await.ok()?.ok()?;

    let status: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
    status["fingerprint"].as_str()?.parse().ok()
}

/// The first message of the invited machine.
#[derive(Debug, Serialize, Deserialize)]
struct Ask {
    /// The machine's name, for the label of its token.
    machine: String,
    proof: Signature,
}

#[derive(Debug, Serialize, Deserialize)]
struct TokenResponse {
    join_token: String,
    proof: Signature,
}

/// The side that a proof belongs to.
#[derive(Debug, Clone, Copy)]
enum Side {
    Invitee,
    Host,
}

/// The two nodes of a connection, as QUIC has proven them.
#[derive(Debug, Clone, Copy)]
struct Pair {
    invitee: NodeId,
    host: NodeId,
}

impl Pair {
    fn message(self, side: Side) -> Vec<u8> {
        let tag: &[u8] = match side {
            Side::Invitee => b"meetpoint/v1/invitation/guest",
            Side::Host => b"meetpoint/v1/invitation/host",
        };
        [tag, self.invitee.as_bytes(), self.host.as_bytes()].concat()
    }

    fn prove(self, side: Side, key: &SigningKey) -> Signature {
        Signature::from_bytes(key.sign(&self.message(side)).to_bytes())
    }

    fn is_proven(self, side: Side, key: &PublicKey, proof: &Signature) -> bool {
        let proof = ed25519_dalek::Signature::from_bytes(proof.as_bytes());
        key.key().is_ok_and(|key| key.verify_strict(&self.message(side), &proof).is_ok())
    }
}

/// The name of the node that waits for the invited machine.
pub(crate) fn host_name(invitation: &JoinToken) -> String {
    format!("invite-{}", invitation.id())
}

/// The invited machine, which waits for its token.
pub(crate) struct Invitee {
    pub(crate) machine: NodeName,
    pair: Pair,
    send: SendStream,
    recv: RecvStream,
}

/// Waits for the machine that has the invitation; `None` if the node has ended.
pub(crate) async fn next_invitee(
    node: &Node,
    protocol: &Protocol,
    invitation: &JoinToken,
) -> Option<Invitee> {
    loop {
        let connection = protocol.accept().await?;
        let name = connection.peer_name().to_owned();
        let pair = Pair { invitee: connection.peer(), host: node.id() };
        match timeout(STEP_TIMEOUT, greet(connection, pair, invitation)).await {
            Ok(Ok(invitee)) => return Some(invitee),
            Ok(Err(error)) => {
                tracing::warn!(node = name, %error, "ignoring node that did not present a valid invitation");
            }
            Err(_) => tracing::warn!(node = name, "timed out waiting for node to present the invitation"),
        }
    }
}

async fn greet(connection: Connection, pair: Pair, invitation: &JoinToken) -> io::Result<Invitee> {
    let (send, mut recv) = connection.accept_bi().await?;
    let ask: Ask = framing::read(&mut recv).await?;
    if !pair.is_proven(Side::Invitee, &invitation.public_key(), &ask.proof) {
        return Err(io::Error::other("invalid invitation proof"));
    }
    let machine = ask.machine.parse().map_err(io::Error::other)?;
    Ok(Invitee { machine, pair, send, recv })
}

impl Invitee {
    /// Sends the machine its token, and waits for the confirmation: the end of its stream.
    pub(crate) async fn give(mut self, invitation: &JoinToken, join_token: &str) -> io::Result<()> {
        let proof = self.pair.prove(Side::Host, &invitation.signing_key());
        framing::write(&mut self.send, &TokenResponse { join_token: join_token.to_owned(), proof }).await?;
        let confirmed = timeout(STEP_TIMEOUT, self.recv.read_to_end(0)).await?;
        confirmed.map(drop).map_err(io::Error::other)
    }
}

/// Recognises an invitation that was typed instead of a join token. `None` if the text is no invitation of this server; it may then be a
/// token that the operator has chosen.
pub(crate) async fn of_server(args: &JoinArgs, text: &str) -> Option<TypedInvitation> {
    let typed = TypedInvitation::Short(text.parse().ok()?);
    typed.token(args).await.is_ok().then_some(typed)
}

/// Joins by the invitation, and gets a token for this machine, which is called `name`.
pub(crate) async fn accept(args: &JoinArgs, invitation: &JoinToken, name: &str) -> Result<String, Failure> {
    let builder = join::temporary(args, "login", STEP_TIMEOUT)?.join_token(invitation.reveal());
    let node = builder.start().await.map_err(|error| match error {
        StartError::Rejected(refusal) if refusal.code == Code::BadToken => Failure::rejected(
            "this invitation has expired, been revoked or already been used; run `meetpoint \
             invite` to create a new one",
        ),
        error => join::refused(error),
    })?;
    let asked = ask(&node, invitation, name).await;
    node.leave().await;
    asked.map_err(|why| {
        Failure::failed(format!(
            "{why}; the invitation cannot be reused, so run `meetpoint invite` to create a new one"
        ))
    })
}

async fn ask(node: &Node, invitation: &JoinToken, name: &str) -> Result<String, String> {
    let protocol = node.protocol(PROTOCOL).map_err(|error| error.to_string())?;
    let connecting = timeout(STEP_TIMEOUT, protocol.connect(host_name(invitation).as_str())).await;
    let connection = connecting
        .map_err(|_| format!("failed to connect to the inviting machine within {STEP_TIMEOUT:?}"))?;
    let connection = connection.map_err(|error| match error {
        ConnectError::Refused(refusal) if refusal.code == Code::PeerOffline => {
            "`meetpoint invite` exited before this machine received its token".to_owned()
        }
        error => format!("failed to connect to the inviting machine: {error}"),
    })?;
    let pair = Pair { invitee: node.id(), host: connection.peer() };
    let asking = async {
        let (mut send, mut recv) = connection.open_bi().await?;
        let proof = pair.prove(Side::Invitee, &invitation.signing_key());
        framing::write(&mut send, &Ask { machine: name.to_owned(), proof }).await?;
        let answer: TokenResponse = framing::read(&mut recv).await?;
        framing::finish(&mut send).await;
        // The other side closes after the confirmation. How it closes does not matter, because the token has arrived.
        let _ = recv.read_to_end(0).await;
        Ok::<_, io::Error>(answer)
    };
    let answer = timeout(STEP_TIMEOUT, asking)
        .await
        .map_err(|_| "no response from the inviting machine".to_owned())?;
    let answer =
        answer.map_err(|error| format!("failed to receive a token from the inviting machine: {error}"))?;
    if !pair.is_proven(Side::Host, &invitation.public_key(), &answer.proof) {
        return Err("failed to verify that the responding node issued this invitation".to_owned());
    }
    Ok(answer.join_token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_bound_to_side_connection_and_invitation() {
        let [one, other] = [1, 2].map(|byte| SigningKey::from_bytes(&[byte; 32]));
        let [a, b, c] = [3, 4, 5].map(|byte| NodeId::from_bytes([byte; 32]));
        let pair = Pair { invitee: a, host: b };
        let proof = pair.prove(Side::Invitee, &one);
        for (pair, side, key, expect) in [
            (pair, Side::Invitee, &one, true),
            (pair, Side::Host, &one, false),
            (pair, Side::Invitee, &other, false),
            (Pair { invitee: c, host: b }, Side::Invitee, &one, false),
            (Pair { invitee: a, host: c }, Side::Invitee, &one, false),
        ] {
            assert_eq!(pair.is_proven(side, &PublicKey::from(key), &proof), expect, "{pair:?} {side:?}");
        }
    }
}
