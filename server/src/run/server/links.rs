//! Builds the components that manage links to seeds and to home servers.

use std::sync::Arc;

use meetpoint_relay::{RelayHandle, StunChannels};
use parking_lot::Mutex;

use super::ServerTasks;
use crate::broker::StunServers;
use crate::config::ServeConfig;
use crate::http::control::seed_links::{Links, accept_client};
use crate::http::state::raft_group::RaftGroup;
use crate::http::state::{Access, Keys};
use crate::relay::ListenAddrs;
use crate::relay::fleet::Responder;
use crate::relay::members::MemberRelayContext;
use crate::relay::seed_link::homes::Homes;
use crate::seeds::linker::Linker;
use crate::seeds::sites::Sites;
use crate::service::Service;
use crate::service::broker_channel::BrokerHandle;

pub(super) fn linker(
    service: &Arc<Service>,
    broker: &BrokerHandle,
    keys: &Keys,
    listen_addrs: &ListenAddrs,
    access: &Access,
    raft_group: &RaftGroup,
) -> Linker {
    Linker {
        service: Arc::clone(service),
        broker: broker.clone(),
        sites: Arc::new(Sites::new(Arc::clone(&keys.seed_identity), listen_addrs.clone())),
        proxies: Arc::clone(&access.gate.proxies),
        accept_client: accept_client(raft_group.handoff.clone()),
        outages: Mutex::default(),
    }
}

/// Connects the links with this server's STUN server. Returns the ends for HTTP and for the broker.
pub(super) fn connect(
    config: &ServeConfig,
    linker: Linker,
    keys: &Keys,
    listen_addrs: &ListenAddrs,
    relay: &RelayHandle,
    channels: StunChannels,
    tasks: &ServerTasks,
) -> (Links, StunServers) {
    let homes = Homes {
        key: keys.seed_identity.key.clone(),
        identity: Arc::clone(&keys.identity),
        listen_addrs: listen_addrs.clone(),
        addresses: keys.seed_identity.addresses.clone(),
        requests: channels.requests.clone(),
        responder: Responder::new(config, &keys.identity, relay, listen_addrs, &keys.seed_identity.addresses),
        table: Arc::default(),
    };
    let member_relay = Some(MemberRelayContext {
        limits: config.stun_limits,
        identity: Arc::clone(&keys.identity),
        http: keys.seed_identity.http,
        turn_keys: linker.service.cache().relay_keys(),
        tasks: tasks.work.clone(),
        shutdown: tasks.soft.clone(),
    });

    let stun = StunServers {
        channels,
        sites: Arc::clone(&linker.sites),
        homes: Arc::clone(&homes.table),
        member_relay,
    };
    (Links { linker: Arc::new(linker), homes }, stun)
}
