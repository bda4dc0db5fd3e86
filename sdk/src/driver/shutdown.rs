//! Stops the node after it has left, been rejected or failed.

use meetpoint_agent::Ended;

use super::leases::Leases;
use super::{Driver, Parts, Stage};
use crate::api::event::Event;
use crate::quic::phrases::{self, NO_SERVER, REJECTED};
use crate::tasks::TaskFailure;

impl Driver {
    pub(super) fn end(&mut self, ended: Ended) {
        self.ended = true;
        let failures = &self.parts.failures;
        let (event, stage) = match &ended {
            Ended::Left => (Event::Left, Stage::Ended(ended.clone())),
            Ended::Rejected(refusal) => (Event::Rejected(refusal.clone()), Stage::Ended(ended.clone())),
            Ended::NoServer => (Event::GivenUp(failures.to_string()), Stage::GivenUp(failures.clone())),
        };
        self.parts.shared.publish(event);
        self.parts.stage.send_replace(stage);
        // After the event, so that a program whose calls fail finds the reason there.
        match ended {
            Ended::Left => {}
            Ended::Rejected(refusal) => {
                let (reason, _remedy) = refusal.code.reason_and_remedy();
                self.abort_connections(&format!("{REJECTED}{reason}"));
            }
            Ended::NoServer => self.abort_connections(NO_SERVER),
        }
    }

    /// Ends the node because a task has failed. The agent is not asked: the panic may have been its own.
    pub(super) fn fail(&mut self, failure: TaskFailure) {
        tracing::error!(%failure, "shutting down after a task failure");
        self.parts.shared.publish(Event::TaskFailed(failure));
        self.parts.cancel.cancel();
        self.abort_connections(phrases::NODE_FAILED);
    }

    /// Closes all connections without lingering, and tells the peers why.
    fn abort_connections(&self, reason: &str) {
        self.parts.quic.stop_accepting();
        self.parts.connections.abort(reason);
    }

    pub(super) async fn shut_down(mut self) {
        self.channel = None;
        self.probe = None;
        self.survey = None;
        self.portmap = None;
        self.meet.end();
        self.parts.shared.end();
        // Tells the holders of leases that these are lost.
        self.leases = Leases::new();
        self.rooms.clear();
        self.fetched.close();
        // Messages that are queued on the control channel are still sent. Whatever arrives is dropped.
        self.control.close();
        // A channel that is still opening waits for the reply to one of these events.
        while self.control.try_recv().is_ok() {}
        self.probed.close();
        self.tried.close();
        self.data_channel_reports.close();

        let Parts { connections, quic, .. } = &self.parts;
        if connections.aborting.is_cancelled() {
            // Closing the endpoint would overwrite the reason in the errors of the streams.
            connections.closed().await;
        }
        quic.drained().await;

        self.streamed.close();
        self.parts.mux.close();
        self.tasks.wait().await;
        self.parts.cancel.cancel();
    }
}
