//! Rooms and leases, which nodes coordinate through the server.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Node;
use crate::api::lease::{self, Lease, LeaseError};
use crate::api::room::{Room, RoomError};

impl Node {
    /// Enters a room, which is a named group in which nodes can discover each other.
    ///
    /// The node stays in the room until the returned [`Room`] is dropped. A room name is any text
    /// of 1 to 255 bytes without control characters. Names are compared exactly.
    ///
    /// This call waits until the node is connected to its [home server](Node::membership). If the
    /// node's [pass](crate::Builder::pass) does not grant access to the room, the node fetches a
    /// new pass and tries once more.
    ///
    /// # Errors
    ///
    /// - [`RoomError::Name`] if the name is invalid.
    /// - [`RoomError::InUse`] if this node is already in the room.
    /// - [`RoomError::Refused`] if the node may not enter the room ([`Code::AccessDenied`]), if the
    ///   room is full ([`Code::RoomFull`]), if the node is already in 32 rooms
    ///   ([`Code::TooManyRooms`]), or if the server does not support rooms.
    /// - [`RoomError::NodeEnded`] if this node has shut down.
    ///
    /// # Cancel safety
    ///
    /// If this method is canceled after the node has entered the room, the node leaves the room.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut room = node.room("game-7").await?;
    /// let opponent = room.next_joined().await?;
    /// let connection = node.connect(&opponent).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Code::AccessDenied`]: crate::Code::AccessDenied
    /// [`Code::RoomFull`]: crate::Code::RoomFull
    /// [`Code::TooManyRooms`]: crate::Code::TooManyRooms
    pub async fn room(&self, name: &str) -> Result<Room, RoomError> {
        self.room_with(name, BTreeMap::new()).await
    }

    /// Enters a room like [`Node::room`] and shares metadata with the other members.
    ///
    /// Other members see the metadata in [`RoomMember::metadata`]. The limits are the same as for
    /// [`Builder::metadata`].
    ///
    /// # Errors
    ///
    /// Returns [`RoomError::Metadata`] if the metadata is invalid or too large. The other errors
    /// are the same as for [`Node::room`].
    ///
    /// # Cancel safety
    ///
    /// If this method is canceled after the node has entered the room, the node leaves the room.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::collections::BTreeMap;
    ///
    /// let metadata = BTreeMap::from([("role".to_owned(), "host".to_owned())]);
    /// let room = node.room_with("game-7", metadata).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::metadata`]: crate::Builder::metadata
    /// [`RoomMember::metadata`]: crate::RoomMember::metadata
    pub async fn room_with(&self, name: &str, metadata: BTreeMap<String, String>) -> Result<Room, RoomError> {
        Room::enter(self.dialer(), name, metadata).await
    }

    /// Acquires a lease, waiting until it is available.
    ///
    /// A lease is a named lock that at most one node in the cluster holds at a time. Waiting nodes
    /// acquire it in first-come, first-served order. The lease is renewed automatically until the
    /// returned [`Lease`] is dropped. If this node crashes or is disconnected, another node can
    /// acquire the lease once `ttl` has elapsed.
    ///
    /// # Errors
    ///
    /// If an error is returned, the lease was not acquired.
    ///
    /// - [`LeaseError::Name`] if the name is invalid.
    /// - [`LeaseError::Ttl`] if `ttl` is not between one second and one hour.
    /// - [`LeaseError::Lost`] if the server responded too slowly for the requested `ttl`.
    /// - [`LeaseError::Refused`] if the request was rejected, for example by access rules or
    ///   because there are too many leases.
    /// - [`LeaseError::NodeEnded`] if this node has shut down.
    ///
    /// # Cancel safety
    ///
    /// If this method is canceled, the node loses its place in the queue. If the lease has just
    /// been granted, it is released.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn write_report() {}
    /// use std::time::Duration;
    ///
    /// let lease = node.lease("nightly-report", Duration::from_secs(10)).await?;
    /// tokio::select! {
    ///     () = write_report() => {}
    ///     () = lease.lost() => eprintln!("lost the lease before the report was finished"),
    /// }
    /// lease.release().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lease(&self, name: &str, ttl: Duration) -> Result<Lease, LeaseError> {
        lease::take(self.dialer(), name, ttl, true).await
    }

    /// Acquires a lease if it is currently available.
    ///
    /// Unlike [`Node::lease`], this method does not wait for the current holder to release the
    /// lease.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError::Held`], which identifies the holder, if the lease is already held. The
    /// other errors are the same as for [`Node::lease`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If the lease is granted after the call is canceled, it is
    /// released.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::LeaseError;
    ///
    /// match node.try_lease("nightly-report", Duration::from_secs(10)).await {
    ///     Ok(lease) => println!("acquired the lease with token {}", lease.token()),
    ///     Err(LeaseError::Held { name, .. }) => println!("the lease is held by {name}"),
    ///     Err(error) => return Err(error.into()),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn try_lease(&self, name: &str, ttl: Duration) -> Result<Lease, LeaseError> {
        lease::take(self.dialer(), name, ttl, false).await
    }

    /// Proposes a value for a cluster-wide decision and returns the value that was chosen.
    ///
    /// A decision is a named value that can be written only once. The first value that any node
    /// proposes for `name` wins, and every caller receives that value. The server keeps a decision
    /// for one week, or until a node lists its name in `forget`.
    ///
    /// If the node is disconnected from the server, this call waits until it reconnects.
    ///
    /// # Errors
    ///
    /// - [`LeaseError::Name`] if `name` or one of the names in `forget` is invalid.
    /// - [`LeaseError::Decision`] if `value` is longer than 255 bytes, or if `forget` contains more
    ///   than 64 names.
    /// - [`LeaseError::Refused`] if the request was rejected.
    /// - [`LeaseError::NodeEnded`] if this node has shut down.
    ///
    /// In the last two cases, the proposed value may have been stored anyway.
    ///
    /// # Cancel safety
    ///
    /// If the returned future is dropped before it completes, the proposed value may still be
    /// stored. Call this method again to find out which value was chosen.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let color = node.decide("color", b"green", &[]).await?;
    /// if color != b"green" {
    ///     println!("another node proposed a different color first");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn decide(
        &self,
        name: &str,
        value: &[u8],
        forget: &[&str],
    ) -> impl Future<Output = Result<Vec<u8>, LeaseError>> + Send + use<> {
        lease::decide(self.dialer().clone(), name, value, forget)
    }
}
