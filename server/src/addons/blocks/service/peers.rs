//! A cluster's nodes as the directory lists them. A node without a control connection becomes present, and can join, by announcing
//! itself.

use std::net::IpAddr;

use meetpoint_broker::{ANNOUNCED_FOR, AdmitRequest, AnnouncedNode, Broker, ConnId, Input, PeerView, Stamp};
use meetpoint_proto::directory::{Announcement, JoinRequest};
use meetpoint_proto::wire::Profile;
use meetpoint_proto::{ClusterName, NodeId, NodeName, PresenceId};

use super::{Blocks, BlocksError};
use crate::service::register::Registrant;
use crate::service::{Actor, ServiceError};
use crate::store::nodes::NodeRow;
use crate::util::clock::UnixMs;
use crate::util::page::Page;
use crate::util::random;

/// The node that a message is about, and the sender of the message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageOrigin {
    /// The node.
    pub(crate) node: NodeId,
    /// The operator who sent the message on the node's behalf, if any.
    pub(crate) operator: Option<Actor>,
    /// The sender's address.
    pub(crate) source: IpAddr,
    /// When the node signed the message, in milliseconds since 1970; messages signed earlier are ignored from then on. `None` if the
    /// message is unsigned because the connection authenticates the node.
    pub(crate) at_ms: Option<u64>,
}

impl MessageOrigin {
    fn stamp(&self, now: UnixMs) -> Option<Stamp> {
        self.at_ms.map(|signed_ms| Stamp { signed_ms, arrived_ms: now.unsigned() })
    }
}

/// A registered node, present or not.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    pub(crate) name: NodeName,
    pub(crate) is_present: bool,
    pub(crate) is_connected: bool,
    /// When the node was last heard from.
    pub(crate) seen: UnixMs,
    /// The node's current announcement, or the profile of its last join.
    pub(crate) said: Announcement,
    pub(crate) blocks: u64,
}

impl Blocks {
    /// Handles a node's announcement. Returns the time until which the node counts as present.
    pub(crate) async fn announce(
        &self,
        cluster: &str,
        origin: MessageOrigin,
        now: UnixMs,
        mut said: Announcement,
    ) -> Result<UnixMs, BlocksError> {
        said.check()?;
        let name = self.service.cluster(cluster)?.name.clone();
        let (MessageOrigin { node, source, .. }, stamp) = (origin, origin.stamp(now));
        let of = name.clone();
        let check = move |broker: &Broker| broker.check_announcement(&of, &node, source, stamp);
        self.broker.query(check).await?.map_err(BlocksError::NotAnnounced)?;
        let join = said.join.take();
        let presence = PresenceId::from_bytes(random::bytes().map_err(ServiceError::from)?);
        let known = match (self.service.node(cluster, &node).await, join) {
            (Err(ServiceError::UnknownNode), Some(join)) => {
                let registered = self.register(&name, presence, origin, now, join, &said).await;
                if let Err(BlocksError::Service(ServiceError::BadToken(fault))) = registered {
                    self.broker.bad_token(name.clone(), node, source, fault).await?;
                }
                registered?
            }
            (Err(ServiceError::UnknownNode), None) => return Err(BlocksError::Unregistered),
            (known, _) => known?.name,
        };
        // This refuses a locked-out owner and an ended pass, also without rules.
        self.service.subject(cluster, &node).await?;
        self.access(cluster, Some(node)).await?;
        let told = AnnouncedNode { cluster: name, node, name: known, presence, source, stamp, said };
        self.broker.tell(vec![Input::Announced(Box::new(told))]).await?;
        Ok(now.plus(ANNOUNCED_FOR))
    }

    /// Ends the presence of a node that has announced itself.
    pub(crate) async fn depart(
        &self,
        cluster: &str,
        origin: MessageOrigin,
        now: UnixMs,
    ) -> Result<(), BlocksError> {
        let cluster = self.open_to(cluster, Some(origin.node)).await?;
        let departed = Input::Departed { cluster, node: origin.node, stamp: origin.stamp(now) };
        Ok(self.broker.tell(vec![departed]).await?)
    }

    /// A page of a cluster's nodes, by id. For a foreign cluster only connected nodes are known.
    pub(crate) async fn peers(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
        now: UnixMs,
        after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<Peer>, BlocksError> {
        let access = self.check_asker(cluster, asker).await?;
        let name = self.service.cluster_name(cluster)?;
        let Page { items: rows, next } =
            match self.reachable_page(cluster, access.as_ref(), after, limit).await {
                Err(BlocksError::Service(ServiceError::ForeignCluster)) => {
                    let members =
                        move |broker: &Broker| broker.members_after(&name, after, limit as usize + 1);
                    let members = self.broker.query(members).await?;
                    let members = members.into_iter().map(|view| Peer::present(view, now)).collect();
                    return Ok(Page::of(members, limit, |peer: &Peer| peer.node.to_string()));
                }
                rows => rows?,
            };
        let held = self.directory.catch_up().await?.totals(&name).await?.nodes;
        let ids: Vec<NodeId> = rows.iter().map(|row| row.id).collect();
        let look_up = move |broker: &Broker| -> Vec<Option<PeerView>> {
            ids.iter().map(|id| broker.peer(&name, id)).collect()
        };
        let views = self.broker.query(look_up).await?;
        let peer = |(row, view): (NodeRow, Option<PeerView>)| {
            let blocks = held.get(&row.id).copied().unwrap_or_default();
            Peer { blocks, ..Peer::registered(row, view, now) }
        };
        Ok(Page { items: rows.into_iter().zip(views).map(peer).collect(), next })
    }

    /// How many nodes are present.
    pub(crate) async fn active_nodes(&self, cluster: &str) -> Result<usize, BlocksError> {
        let name = self.service.cluster_name(cluster)?;
        Ok(self.broker.query(move |broker| broker.present(&name)).await?)
    }

    async fn register(
        &self,
        cluster: &ClusterName,
        presence: PresenceId,
        origin: MessageOrigin,
        now: UnixMs,
        JoinRequest { name, voucher }: JoinRequest,
        said: &Announcement,
    ) -> Result<NodeName, BlocksError> {
        let name: NodeName = name.parse()?;
        let (of, wanted) = (cluster.clone(), name.clone());
        let holder = self.broker.query(move |broker| broker.find(&of, wanted.as_str()).map(|node| node.node));
        let request = AdmitRequest {
            // The node has no connection. Real connection ids start at 1.
            conn: ConnId(0),
            presence,
            cluster: cluster.clone(),
            node: origin.node,
            name: name.clone(),
            ephemeral: false,
            renamable: false,
            declared: None,
            class: None,
            source: origin.source,
            version: said.version.clone().unwrap_or_default(),
            profile: Profile { capabilities: said.capabilities.clone(), ..Profile::default() },
            admission: None,
            visitor_until_unix_s: None,
            is_resumed: false,
            pass: None,
            name_holder: holder.await?,
        };
        let by = origin.operator.map_or(Registrant::Node(voucher), Registrant::Operator);
        self.service.register(now, request, by).await?;
        Ok(name)
    }
}

impl Peer {
    fn present(view: PeerView, now: UnixMs) -> Self {
        Self {
            node: view.node,
            name: view.name,
            is_present: true,
            is_connected: view.is_connected,
            seen: now.minus(view.heard.elapsed()),
            said: view.said.map(|said| Announcement::clone(&said)).unwrap_or_default(),
            blocks: 0,
        }
    }

    /// Fields that the node's announcement lacks are taken from its last join.
    fn registered(row: NodeRow, view: Option<PeerView>, now: UnixMs) -> Self {
        let mut peer = view.map_or_else(
            || Self {
                node: row.id,
                name: row.name,
                is_present: false,
                is_connected: false,
                seen: UnixMs(row.last_seen_ms),
                said: Announcement::default(),
                blocks: 0,
            },
            |view| Self::present(view, now),
        );
        let said = &mut peer.said;
        said.version = said.version.take().or(Some(row.version));
        said.region = said.region.take().or(row.profile.datacenter);
        if said.capabilities.is_empty() {
            said.capabilities = row.profile.capabilities;
        }
        peer
    }
}
