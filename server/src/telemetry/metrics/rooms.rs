//! Metrics for rooms and their members.

use meetpoint_broker::{Departure, RoomChange};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The totals for all clusters. Clones share their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct RoomMetrics {
    rooms: Gauge,
    members: Gauge,
    departures: Family<[(&'static str, &'static str); 1], Counter>,
}

impl RoomMetrics {
    pub(crate) fn record(&self, change: &RoomChange) {
        if let Some(departure) = change.departure {
            self.departures(departure).inc();
            self.members.dec();
            self.rooms.dec_by(i64::from(change.member_count == 0));
        } else {
            self.members.inc();
            self.rooms.inc_by(i64::from(change.member_count == 1));
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        // Each series starts at zero, so that its first increase is visible.
        for departure in Departure::ALL {
            self.departures(departure);
        }

        registry.register("rooms", "Rooms that have at least one member", self.rooms.clone());
        registry.register("room_members", "Members of all rooms", self.members.clone());
        registry.register("room_departures", "Departures from rooms by cause", self.departures.clone());
    }

    fn departures(&self, departure: Departure) -> Counter {
        self.departures.get_or_create(&[("cause", departure.as_str())]).clone()
    }
}
