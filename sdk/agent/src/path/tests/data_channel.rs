//! Signaling and failover between two paths that can only be direct through a data channel.

use super::*;
use crate::data_channel::{DataChannelSetup, Description, IceCandidate};
use crate::synthetic::SyntheticAddr;

const SECOND: Duration = Duration::from_secs(1);
const DIRECT: [Option<PathKind>; 2] = [Some(PathKind::Direct); 2];
const RELAYED: [Option<PathKind>; 2] = [Some(PathKind::Relayed); 2];
const PASSWORD: &str = "0123456789abcdefghijkl";

/// A model of the driver's end. A channel opens once each end has the other's description.
#[derive(Default)]
pub(super) struct End {
    id: Option<DataChannelId>,
    remote: Option<Description>,
    attempts: usize,
    is_blocked: bool,
}

fn description(id: DataChannelId, candidates: &[&str]) -> Description {
    Description {
        ufrag: format!("ufrag{}", id.0),
        password: PASSWORD.to_owned(),
        fingerprint: [7; 32],
        candidates: candidates.iter().map(|addr| IceCandidate::Addr(addr.parse().unwrap())).collect(),
    }
}

impl World {
    /// Introduces a page (node 0) to a native node, which may lack data channels.
    fn with_page(is_supported: bool) -> Self {
        let mut world = Self::new([Nat::Symmetric; 2], true);
        world.introduce();

        let params = |is_offerer, targets| {
            let setup = DataChannelSetup { is_offerer, is_private_only: false, stun_servers: Vec::new() };
            Input::ChannelParams(ChannelParams { setup, targets })
        };
        world.tell(0, params(true, Targets::Native(vec![world.nodes[1].observed()])));
        if is_supported {
            let seen = vec![world.nodes[0].observed().ip()];
            world.tell(1, params(false, Targets::Page { seen, is_nearby: false }));
        }

        world
    }

    pub(super) fn command_channel(&mut self, at: usize, id: DataChannelId, command: DataChannelCommand) {
        let end = &mut self.nodes[at].channel;
        match command {
            DataChannelCommand::Open(_) => {
                assert_eq!(end.id.replace(id), None, "the previous channel must be closed first");
                end.attempts += 1;
                self.report(at, DataChannelEvent::Described(description(id, &[])));
            }
            DataChannelCommand::Connect(remote) => {
                end.remote = Some(remote);
                if self.is_channel_connected() {
                    self.report(0, DataChannelEvent::Opened);
                    self.report(1, DataChannelEvent::Opened);
                }
            }
            DataChannelCommand::Close => {
                assert_eq!(end.id.take(), Some(id));
                end.remote = None;
            }
        }
    }

    /// Returns the base on which node `at` receives a packet, if the channel delivers it.
    pub(super) fn channel_base(&self, at: usize, packet: &Packet) -> Option<Base> {
        let node = &self.nodes[at];
        if packet.to != SyntheticAddr::of(&node.id).socket_addr() || !self.is_channel_connected() {
            return None;
        }

        node.channel.id.map(Base::DataChannel)
    }

    fn is_channel_connected(&self) -> bool {
        self.nodes.iter().all(|node| node.channel.remote.is_some() && !node.channel.is_blocked)
    }

    fn report(&mut self, at: usize, event: DataChannelEvent) {
        let id = self.nodes[at].channel.id.unwrap();
        self.tell(at, Input::DataChannel { id, event });
    }

    /// Runs until a signal is in flight, and removes it from the network.
    fn intercept_signal(&mut self) -> Packet {
        for _ in 0..1_000 {
            let is_signal = |packet: &Packet| Datagram::parse(&packet.payload).unwrap().is_signal();
            if let Some(index) = self.packets.iter().position(is_signal) {
                return self.packets.remove(index);
            }
            self.run_for(TRIP / 4);
        }

        panic!("no signal was sent");
    }
}

#[test]
fn a_closed_channel_falls_back_immediately_and_is_replaced() {
    for closer in [0, 1] {
        let mut world = World::with_page(true);
        world.run_for(SECOND / 2);
        assert_eq!(world.kinds(), DIRECT);

        // A path over UDP would have dropped its relayed pairs by now.
        world.run_for(300 * SECOND);
        world.report(closer, DataChannelEvent::Closed);
        assert_eq!(world.kinds()[closer], Some(PathKind::Relayed));
        world.run_for(2 * TRIP);
        assert_eq!(world.kinds(), RELAYED);

        world.run_for(2 * SECOND);
        assert_eq!(world.kinds(), DIRECT);
        assert_eq!(world.nodes.each_ref().map(|node| (node.losses, node.channel.attempts)), [(0, 2); 2]);
    }
}

#[test]
fn a_blocked_channel_is_retried_with_backoff_and_after_a_network_change() {
    let mut world = World::with_page(true);
    world.run_for(5 * SECOND);
    world.nodes[0].channel.is_blocked = true;
    world.tell(0, Input::Unheard);
    world.run_for(2 * SECOND);
    assert_eq!(world.kinds()[0], Some(PathKind::Relayed));

    world.run_for(900 * SECOND);
    assert!((8..20).contains(&world.nodes[0].channel.attempts));
    while world.nodes[0].channel.id.is_some() {
        world.run_for(SECOND);
    }

    world.nodes[0].channel.is_blocked = false;
    world.tell(0, Input::NewNetwork);
    world.run_for(SECOND / 2);
    assert_eq!(world.kinds(), DIRECT);
}

#[test]
fn a_peer_without_data_channels_stays_relayed_and_is_left_alone() {
    let mut world = World::with_page(false);
    world.run_for(500 * SECOND);

    assert_eq!(world.kinds(), RELAYED);
    assert_eq!(world.nodes.each_ref().map(|node| node.channel.attempts), [1, 0]);
    assert_eq!(world.nodes[0].channel.id, None);
}

#[test]
fn a_lost_offer_is_repeated_and_cannot_replace_a_later_channel() {
    let mut world = World::with_page(true);
    let offer = world.intercept_signal();
    assert!(!offer.payload.windows(PASSWORD.len()).any(|window| window == PASSWORD.as_bytes()));
    world.run_for(SECOND);
    assert_eq!(world.kinds(), DIRECT);

    world.report(0, DataChannelEvent::Closed);
    world.run_for(2 * SECOND);
    world.deliver(&offer);
    assert_eq!(world.kinds(), DIRECT);
    assert_eq!(world.nodes[1].channel.attempts, 2);
}

#[test]
fn only_addresses_that_the_server_has_seen_are_checked() {
    let mut world = World::with_page(true);
    world.nodes[0].channel.is_blocked = true;
    world.run_for(SECOND);

    let id = DataChannelId(1);
    for at in [0, 1] {
        let claimed = ["20.0.0.1:7", "20.0.0.1:0", "20.7.7.7:7", "10.0.0.1:7", "127.0.0.1:7"];
        world.report(at, DataChannelEvent::Described(description(id, &claimed)));
    }
    world.run_for(SECOND);

    assert_eq!(world.nodes[0].channel.remote, Some(description(id, &["20.0.0.2:4000"])));
    assert_eq!(world.nodes[1].channel.remote, Some(description(id, &["20.0.0.1:7"])));
}

#[test]
fn an_open_channel_that_passes_no_check_is_never_used() {
    let mut world = World::with_page(true);
    world.nodes[0].channel.is_blocked = true;
    world.run_for(SECOND);
    world.report(0, DataChannelEvent::Opened);

    for _ in 0..5 {
        world.run_for(SECOND);
        assert_eq!(world.kinds(), RELAYED);
    }
    assert_eq!(world.nodes[0].channel.id, None);
}

#[test]
fn a_lost_standby_pair_is_restored_after_a_delay() {
    let mut world = World::with_page(true);
    world.run_for(5 * SECOND);
    let pairs: Vec<CandidatePair> = world.nodes[0].path.pairs.valid().collect();
    for pair in pairs.into_iter().filter(|pair| !matches!(pair.base, Base::DataChannel(_))) {
        world.tell(0, Input::Channel { pair, is_bound: false });
    }
    assert_eq!(world.nodes[0].introductions, 0);

    world.run_for(2 * SECOND);
    assert_eq!(world.nodes[0].introductions, 1);
    world.introduce();
    world.run_for(2 * SECOND);
    assert_eq!(world.kinds(), DIRECT);

    world.report(0, DataChannelEvent::Closed);
    assert_eq!(world.kinds()[0], Some(PathKind::Relayed));
}

#[test]
fn the_channel_closes_with_its_path() {
    for input in [Input::Release, Input::Revoked] {
        let mut world = World::with_page(true);
        world.run_for(5 * SECOND);
        world.tell(0, input);

        assert_eq!(world.nodes[0].channel.id, None);
        assert_eq!(world.nodes[0].path.poll_timeout(), None);
        assert_eq!(world.nodes[0].losses, 0);
    }
}

#[test]
fn a_cluster_that_becomes_private_closes_the_channel() {
    let mut world = World::with_page(true);
    world.run_for(5 * SECOND);
    world.tell(0, Input::Restrict);
    world.run_for(5 * SECOND);

    assert_eq!(world.nodes[0].channel.id, None);
}

#[test]
fn two_idle_pages_keep_their_standby_pair_without_introductions() {
    let mut world = World::with_page(true);
    world.run_for(5 * SECOND);

    // Pages have no UDP socket, so their only relayed pair uses both allocations.
    for at in [0, 1] {
        let standby =
            CandidatePair { base: Base::Relay(ALLOCATION), remote: world.nodes[1 - at].relayed_addr() };
        world.nodes[at]
            .path
            .pairs
            .retain(|pair| pair == standby || matches!(pair.base, Base::DataChannel(_)));
    }

    world.run_for(300 * SECOND);
    assert_eq!(world.kinds(), DIRECT);
    assert_eq!(world.nodes.each_ref().map(|node| node.introductions), [0, 0]);
}
