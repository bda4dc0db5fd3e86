//! Opens and closes data channels for the agent.

use std::sync::Arc;

use meetpoint_agent::data_channel::{DataChannelCommand, DataChannelEvent, DataChannelId};
use meetpoint_proto::NodeId;

use super::Driver;
use crate::socket::mux::data_channels::{DataChannels, Link};

impl Driver {
    /// Enables data channels if this platform has them, and the node may use direct paths.
    pub(super) fn enable_data_channels(&mut self) {
        if !self.parts.is_relay_only
            && let Some(end) = DataChannels::support()
        {
            self.parts.agent.enable_data_channels(end);
        }
    }

    pub(super) fn command_data_channel(&self, peer: NodeId, id: DataChannelId, command: DataChannelCommand) {
        let mux = Arc::clone(&self.parts.mux);
        tracing::debug!(%peer, id = id.0, ?command, "updating data channel");

        match command {
            DataChannelCommand::Open(setup) => {
                let link = Link { id, peer, reports: self.transports.data_channel_sender() };
                let running = mux.data_channels().open(&mux, setup, link.clone());

                // The task is not cancelled with the node, because the channel still has to carry
                // the packets that close the connections.
                self.tasks.spawn("data channel", async move {
                    running.await;
                    mux.data_channels().close(&mux, id);
                    link.report(DataChannelEvent::Closed).await;
                });
            }
            DataChannelCommand::Connect(remote) => mux.data_channels().connect(&mux, id, remote),
            DataChannelCommand::Close => mux.data_channels().close(&mux, id),
        }
    }
}
