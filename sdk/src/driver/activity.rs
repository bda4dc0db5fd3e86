//! Reports the flow of application data on each path to the agent.

use meetpoint_agent::{DataLoss, Input};

use super::Driver;
use super::usage::{PathActivity, Usage};

impl Driver {
    /// Tells the agent to which peers data flows.
    pub(super) fn report_path_activity(&mut self, usage: &mut Usage) {
        for peer in self.parts.mux.paths().take_lossy() {
            self.feed(Input::DataLost { peer, loss: DataLoss::Heavy });
        }
        for (peer, activity) in usage.read(&self.parts.mux.paths().packet_counts()) {
            tracing::trace!(%peer, ?activity, "path activity changed");
            match activity {
                PathActivity::Busy => self.feed(Input::Busy { peer }),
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
