//! The side of a server that does not lead: it promises, stores what the leader sends, and gives a new leader what that lacks.

use std::io;

use crate::batch::Epoch;
use crate::error::{Error, Result};
use crate::link::{Link, Message, Transport, unexpected};
use crate::replica::Replica;

impl Replica {
    /// Serves a leader's connection until it ends, or until a later leader connects.
    ///
    /// # Errors
    /// Always, with the reason of the end. The leader is told of it if the connection still works.
    pub async fn follow(&self, transport: Box<dyn Transport>) -> io::Result<()> {
        let mut link = Link::new(transport);
        let Ok(Message::Promise(epoch)) = link.receive().await else {
            return Err(io::Error::other(unexpected()));
        };
        let error = tokio::select! {
            Err(error) = self.answer(&mut link, epoch) => error,
            later = self.superseded(epoch) => Error::Superseded(later),
        };
        let refusal = match error {
            Error::Superseded(later) => Message::Superseded(later),
            _ => Message::Failed(error.to_string()),
        };
        // The connection may be the cause.
        let _ = link.send(refusal).await;
        Err(io::Error::other(error))
    }

    async fn answer(&self, link: &mut Link, epoch: Epoch) -> Result<std::convert::Infallible> {
        link.send(Message::Promised(Box::new(self.promise(epoch).await?))).await?;
        let mut message = link.receive().await?;
        loop {
            let is_copy_sent = match message {
                Message::Fetch(from) => match self.update_since(from, u64::MAX).await? {
                    Some(update) => link.send(Message::Update(update)).await.map(|()| false)?,
                    None => link.send_copy(self).await.map(|_| true)?,
                },
                message => {
                    // A leader proposes, or sends nothing new, only to a server that has all chosen batches.
                    let is_current = matches!(&message, Message::Update(update) if update.proposal.is_some() || update.chosen.is_empty());
                    link.store(self, epoch, message).await?;
                    if is_current {
                        self.note_current();
                    }
                    link.send(Message::Stored { has_room: self.has_room() }).await.map(|()| false)?
                }
            };
            message = if is_copy_sent { link.receive_after_copy().await } else { link.receive().await }?;
        }
    }
}
