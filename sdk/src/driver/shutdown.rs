//! Stops the node after it has left, been rejected or failed.

use meetpoint_agent::Ended;

use super::leases::Leases;
use super::{Driver, Parts, Stage};
use crate::api::event::Event;
use crate::quic::phrases::{self, NO_SERVER, REJECTED};
use crate::tasks::TaskFailure;

impl Driver {
    /// Publishes why the agent has stopped, and makes the event loop exit.
    pub(super) fn end(&mut self, ended: Ended) {
        self.has_ended = true;

        let failures = &self.parts.failures;
        let (event, stage) = match &ended {
            Ended::Left => (Event::Left, Stage::Ended(ended.clone())),
            Ended::Rejected(refusal) => (Event::Rejected(refusal.clone()), Stage::Ended(ended.clone())),
            Ended::NoServer => (Event::GivenUp(failures.to_string()), Stage::GivenUp(failures.clone())),
        };
        self.parts.shared.publish(event);
        self.parts.stage.send_replace(stage);

        // This comes after the event, so that a program whose calls fail can find the reason there.
        match ended {
            Ended::Left => {}
            Ended::Rejected(refusal) => {
                let (reason, _remedy) = refusal.code.reason_and_remedy();
                self.abort_connections(&format!("{REJECTED}{reason}"));
            }
            Ended::NoServer => self.abort_connections(NO_SERVER),
        }
    }

    /// Stops the node after a task has failed. This bypasses the agent, which may have panicked.
    pub(super) fn fail(&mut self, failure: TaskFailure) {
        tracing::error!(%failure, "shutting down after a task failure");
        self.parts.shared.publish(Event::TaskFailed(failure));
        self.parts.cancel.cancel();
        self.abort_connections(phrases::NODE_FAILED);
    }

    /// Closes all connections without lingering, and sends the reason to the peers.
    fn abort_connections(&self, reason: &str) {
        self.parts.quic.stop_accepting();
        self.parts.connections.abort(reason);
    }

    /// Releases the driver's resources, and waits for the connections and tasks to finish.
    pub(super) async fn shut_down(mut self) {
        self.link.close_channel();
        self.transports.close_probe();
        self.transports.close_survey();
        self.port_mapping.stop();
        self.meet.end();
        self.parts.shared.end();

        // Dropping the table notifies the holders that their leases are lost.
        self.leases = Leases::new();
        self.rooms.clear();

        // Messages that are queued on the control channel are still sent, but input is discarded.
        self.parts.application.close_passes();
        self.link.close_queues();
        self.transports.close_queues();

        let Parts { connections, quic, .. } = &self.parts;
        if connections.aborting.is_cancelled() {
            // Closing the endpoint would overwrite the reason in the errors of the streams.
            connections.closed().await;
        }
        quic.drained().await;

        // The streams and sockets had to stay open for the packets that close the connections.
        self.transports.close_streams();
        self.parts.mux.close();
        self.tasks.wait().await;
        self.parts.cancel.cancel();
    }
}
