//! The lab of one round: a public server, and a port-restricted NAT for each member.

use std::time::Duration;

use meetpoint_lab::Lab;
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::networks::Site;

use super::{Outcome, RoomMessagesArgs};
use crate::pages::rig::start_server;
use crate::priority::{Priority, set_priority};

pub(super) struct Rig {
    pub(super) server: Server,
    /// The file with the certificate authority of the server.
    pub(super) authority: String,
    pub(super) sites: Vec<Site>,
    _switch: SlowSwitch,
    _lab: Lab,
}

impl Rig {
    pub(super) fn new(args: &RoomMessagesArgs, members: u32) -> Outcome<Self> {
        let mut lab = Lab::new()?;
        let sites: Vec<_> = (0..members).map(|_| Site::new(&mut lab)).collect();

        // The switch's thread inherits this priority. If it had to compete with all members for a
        // processor, it would delay packets by seconds.
        set_priority(Priority::First)?;
        let switch = SlowSwitch::replace(&lab, Duration::from_millis(args.round_trip_ms) / 2, None)?;
        set_priority(Priority::Usual)?;

        let (server, authority) = start_server(&lab, &sites[0], args.meetpoint.as_deref())?;

        Ok(Self { server, authority, sites, _switch: switch, _lab: lab })
    }
}
