//! Handles the suspend, resume and network change notifications that the application sends.

use std::sync::atomic::Ordering::Relaxed;

use meetpoint_agent::{Input, Power};

use super::Driver;

impl Driver {
    pub(super) fn power(&mut self, power: Power) {
        if matches!(power, Power::Suspend | Power::Resume) {
            self.parts.shared.is_suspended.store(power == Power::Suspend, Relaxed);
        }

        // An attempt that this interrupts says nothing about WebSockets.
        self.link.retry_websocket();

        if power == Power::Suspend {
            self.feed(Input::Power(power));
            self.perform();
            // The sources need not search for another server.
            self.parts.sources.set_has_server(true);
            return;
        }

        self.refresh_interfaces();
        self.port_mapping.recheck_gateway();
        self.feed(Input::Power(power));
    }
}
