//! Keeps the relay fleet in sync with the current set of servers, including this one.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::Value;
use tokio::time::sleep;

use crate::http::App;
use crate::http::state::raft_group::{QUERY_TIMEOUT, Servers};
use crate::relay::fleet::{
    Fleet, Member, REPORT_INTERVAL, RelayName, Request, Responder, respond_for_member_relay,
};
use crate::seeds::sites::Sites;

/// How often the list of servers is read.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_millis(250);

/// The task that follows the relays of all servers.
pub(super) struct ServerRelays {
    fleet: Fleet,
    own: Member,
    members: Member,
    sites: Arc<Sites>,
    responder: Responder,
    servers: Option<Arc<dyn Servers>>,
}

impl ServerRelays {
    pub(super) fn new(app: &App) -> Self {
        let fleet = app.service.fleet().clone();
        let responder = app.links.homes.responder.clone();
        let servers = app.raft_group.servers.clone();
        let own = fleet.join_own(servers.as_ref().map(|servers| servers.own()), &responder);
        let members = fleet.join(RelayName::of_members(), None, None);
        let sites = Arc::clone(&app.links.linker.sites);
        Self { fleet, own, members, sites, responder, servers }
    }

    /// Never returns.
    pub(super) async fn run(self) {
        let member_relay = &self.sites.member_relay;
        tokio::join!(
            self.own.run(|request| self.responder.answer(request).map(Some)),
            self.members.run(|request| respond_for_member_relay(member_relay.handle(), request).map(Some)),
            self.follow_others()
        );
    }

    async fn follow_others(&self) {
        let Some(servers) = &self.servers else { return };
        let mut known = BTreeSet::new();
        let mut following = FuturesUnordered::new();
        loop {
            for server in servers.others() {
                if known.insert(server) {
                    following.push(self.follow(servers, server));
                }
            }
            tokio::select! {
                Some(removed) = following.next() => known.retain(|server| *server != removed),
                () = sleep(MEMBERSHIP_INTERVAL) => {}
            }
        }
    }

    /// Follows a server until it is removed, and returns its id.
    async fn follow(&self, servers: &Arc<dyn Servers>, server: u64) -> u64 {
        let member = self.fleet.join(RelayName::of_server(Some(server)), Some(REPORT_INTERVAL), None);
        let removed = async {
            while servers.others().contains(&server) {
                sleep(MEMBERSHIP_INTERVAL).await;
            }
        };
        tokio::select! {
            () = member.run(|request| self.exchange(server, &member, request)) => {}
            () = removed => {}
        }
        server
    }

    async fn exchange(&self, server: u64, member: &Member, request: Request) -> Option<Value> {
        let path = request.to_path();
        // A server of an earlier release sends no body, or knows no such requests at all.
        let answer = match self.servers.as_ref()?.ask_process(server, &path, QUERY_TIMEOUT).await {
            Ok(response) => serde_json::from_slice(&response.body).unwrap_or(Value::Null),
            Err(error) if error.kind() == ErrorKind::Unsupported => Value::Null,
            Err(_) => return None,
        };
        member.heard();
        Some(answer)
    }
}
