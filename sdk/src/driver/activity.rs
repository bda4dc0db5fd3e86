//! Reports the flow of application data on each path to the agent.

use meetpoint_agent::{DataLoss, Input};
use meetpoint_io::time::{Interval, MissedTickBehavior, interval};

use super::Driver;
use super::usage::{self, PathActivity, Usage};
use crate::socket::paths::{PathTable, Symptom};

/// Decides when to read the packet counters of the paths. An idle node does not poll them.
pub(super) struct ActivityMonitor {
    usage: Usage,
    readings: Interval,
}

impl ActivityMonitor {
    /// Creates the monitor. This must be called on the runtime that runs the driver.
    pub(super) fn new() -> Self {
        let mut readings = interval(usage::READ_INTERVAL);
        readings.set_missed_tick_behavior(MissedTickBehavior::Delay);

        Self { usage: Usage::default(), readings }
    }

    /// Waits until the counters should be read: periodically while data is flowing, and otherwise
    /// as soon as it starts to flow. This method is cancel safe.
    pub(super) async fn reading_due(&mut self, paths: &PathTable) {
        if self.usage.is_watching() {
            self.readings.tick().await;
        } else {
            paths.wait_for_activity().await;
            self.readings.reset();
        }
    }
}

impl Driver {
    /// Reads the packet counters, and reports packet loss and changes in activity.
    pub(super) fn report_path_activity(&mut self, monitor: &mut ActivityMonitor) {
        for (peer, symptom) in self.parts.mux.paths().take_symptoms() {
            self.feed(match symptom {
                Symptom::HeavyLoss => Input::DataLost { peer, loss: DataLoss::Heavy },
                Symptom::Stall => Input::ProbeSize { peer, is_doubted: true },
            });
        }

        for (peer, activity) in monitor.usage.read(&self.parts.mux.paths().packet_counts()) {
            tracing::trace!(%peer, ?activity, "path activity changed");
            match activity {
                PathActivity::Busy => self.feed(Input::Busy { peer }),
                PathActivity::Heard => self.feed(Input::Heard { peer }),
                PathActivity::Unheard => self.feed(Input::Unheard { peer }),
                PathActivity::StillUnheard => self.feed(Input::DataLost { peer, loss: DataLoss::Silence }),
                PathActivity::Paused => self.feed(Input::Paused { peer }),
                PathActivity::Quiet => self.parts.mux.paths().unwatch(&peer),
            }

            if matches!(activity, PathActivity::Busy | PathActivity::Unheard) {
                self.feed(Input::ProbeSize { peer, is_doubted: activity == PathActivity::Unheard });
            }
        }
    }
}
