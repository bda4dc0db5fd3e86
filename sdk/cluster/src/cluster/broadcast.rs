//! One message to all members.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};
use meetpoint_cluster_machine::Standing;
use meetpoint_proto::name::folded_name;

use super::Cluster;
use crate::messages::{Message, SendError};

/// The members to which a broadcast sends at a time.
const MAX_CONCURRENT_SENDS: usize = 256;

/// The outcome of [`Cluster::broadcast`], by the members' names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broadcast {
    /// The members that have taken the message, or for which it is kept.
    pub reached: Vec<String>,
    /// The other members.
    pub failed: Vec<(String, SendError)>,
}

impl Cluster {
    /// [Sends](Cluster::send) a message to every living member, this one included, and waits for all of them. With [`Message::keep`] it is
    /// also kept for the members that this one knows as dead or as having left, unless an operator has removed them.
    pub async fn broadcast(&self, message: Message) -> Broadcast {
        let worst = if message.keep.is_some() { Standing::Left } else { Standing::Suspect };
        let names: BTreeMap<String, String> = {
            let machine = self.core().machine();
            let names = machine
                .members()
                .filter(|known| known.standing <= worst)
                .map(|known| known.profile.name.to_string());
            names.map(|name| (folded_name(&name), name)).collect()
        };
        let message = &message;
        let sends = stream::iter(names.into_values()).map(|name| async move {
            let sent = self.send(&name, message.clone()).await;
            (name, sent)
        });
        let mut outcomes: Vec<_> = sends.buffer_unordered(MAX_CONCURRENT_SENDS).collect().await;
        outcomes.sort_by(|(a, _), (b, _)| a.cmp(b));
        let mut broadcast = Broadcast::default();
        for (name, sent) in outcomes {
            match sent {
                Ok(()) => broadcast.reached.push(name),
                Err(error) => broadcast.failed.push((name, error)),
            }
        }
        broadcast
    }
}
