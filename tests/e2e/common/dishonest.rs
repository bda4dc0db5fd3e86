//! A real server whose operator misrepresents a node as `bob`, a member of the room.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use meetpoint::{Builder, Node, NodeId, Room};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, ISSUER_PATH, ROOM, SECRET, claims, issuer_with, sign_claims};
use serde_json::{Value, json};

use super::nodes::soon;

const OPERATOR_SECRET: [u8; 32] = [66; 32];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attack {
    None,
    SubstitutedKey,
    Renamed,
    ChangedOwner,
    ChangedRooms,
    AddedIssuer,
    WithheldPass,
}

impl Attack {
    pub(crate) const ALL: [Self; 7] = [
        Self::None,
        Self::SubstitutedKey,
        Self::Renamed,
        Self::ChangedOwner,
        Self::ChangedRooms,
        Self::AddedIssuer,
        Self::WithheldPass,
    ];

    /// Returns what a victim sees: the owner or the error when it connects to `bob`, and the names
    /// of the room's members.
    pub(crate) fn expected(self, is_verifying: bool) -> Value {
        match (self, is_verifying) {
            (Self::SubstitutedKey, false) => json!([null, ["bob"]]),
            (Self::Renamed, false) | (Self::ChangedOwner, true) => json!(["mallory", ["bob"]]),
            (Self::None, _) | (_, false) => json!(["bob", ["bob"]]),
            (Self::Renamed, true) => json!(["untrusted_peer", ["mallory"]]),
            (Self::ChangedRooms, true) => json!(["bob", []]),
            (Self::SubstitutedKey | Self::AddedIssuer | Self::WithheldPass, true) => {
                json!(["untrusted_peer", []])
            }
        }
    }

    /// Configures the server, and starts the node that it presents as `bob`.
    pub(crate) async fn stage(self, server: &Server) -> (Node, Room) {
        let secret = if self == Self::AddedIssuer { OPERATOR_SECRET } else { SECRET };
        let (settings, changes) = match self {
            Self::Renamed => (json!({"name_claim": "note"}), json!({"sub": "mallory", "name": "mallory"})),
            Self::ChangedOwner => (json!({"owner_claim": "note"}), json!({"sub": "mallory"})),
            Self::ChangedRooms => (json!({"rooms_claim": "wishes"}), json!({"rooms": [], "wishes": [ROOM]})),
            Self::WithheldPass => (json!({}), json!({"peers": false})),
            Self::None | Self::SubstitutedKey | Self::AddedIssuer => (json!({}), json!({})),
        };

        let issuer = merged(issuer_with(&secret), &settings);
        let (status, response) = server.operate_here("PUT", ISSUER_PATH, &issuer.to_string());
        assert!(status < 300, "{status}: {response}");

        let builder = if self == Self::SubstitutedKey {
            with_token(server, "bob")
        } else {
            Node::builder(server.url()).fingerprint(server.fingerprint()).pass(move |id| {
                let claims = merged(peer_claims(id, "bob", HOUR), &changes);
                ready(Ok::<_, Infallible>(sign_claims(&secret, &claims)))
            })
        };
        let node = builder.start().await.expect("it joins");
        let room = soon("the room", node.room(ROOM)).await.expect("it enters");
        (node, room)
    }
}

/// Returns the claims of a pass that peers can verify. The user controls the claim `note`.
pub(crate) fn peer_claims(id: NodeId, user: &str, lifetime: Duration) -> Value {
    merged(claims(id, user, lifetime), &json!({"peers": true, "name": user, "note": "bob"}))
}

pub(crate) fn with_token(server: &Server, name: &str) -> Builder {
    Node::builder(server.url()).join_token(server.join_token()).name(name)
}

fn merged(mut object: Value, changes: &Value) -> Value {
    for (key, value) in changes.as_object().expect("an object") {
        object[key] = value.clone();
    }
    object
}
