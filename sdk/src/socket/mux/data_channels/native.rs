//! Runs the data channels to pages on the node's main socket.
//!
//! Packets are encrypted and decrypted on the QUIC task that sends or receives them, so there is no
//! queue in between. Each channel also has a future that runs its timers.

mod session;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::BoxFuture;
use meetpoint_agent::data_channel::{
    DataChannelEnd, DataChannelEvent, DataChannelId, DataChannelSetup, Description,
};
use meetpoint_datachannel::{Identity, Parameters, is_dtls, is_ice, requested_ufrag};
use meetpoint_proto::SortedMap;
use meetpoint_proto::addr;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;

use super::Link;
use crate::socket::mux::Mux;
use crate::socket::paths::Sources;
use session::Session;

/// The node's data channels. The agent limits their number.
#[derive(Debug, Default)]
pub(crate) struct DataChannels {
    /// Lets a node without channels skip [`Self::extract`].
    is_in_use: AtomicBool,
    table: Mutex<Table>,
}

impl DataChannels {
    pub(crate) const fn support() -> Option<DataChannelEnd> {
        Some(DataChannelEnd::Native)
    }

    /// Registers a channel. The returned future drives it, and completes when it has closed.
    pub(crate) fn open(&self, mux: &Arc<Mux>, setup: DataChannelSetup, link: Link) -> BoxFuture<'static, ()> {
        let identity = match Identity::generate() {
            Ok(identity) => identity,
            Err(error) => {
                tracing::warn!(%error, "the page stays relayed");
                return Box::pin(async {});
            }
        };

        let Parameters { ufrag, password, fingerprint } = identity.parameters().clone();
        let session = Arc::new(Session::new(link.clone(), identity, setup));
        let mut table = self.table.lock();
        table.insert(link.id, ufrag.clone(), Arc::clone(&session));
        self.is_in_use.store(true, Relaxed);

        let mux = Arc::clone(mux);
        Box::pin(async move {
            let description = Description { ufrag, password, fingerprint, candidates: Vec::new() };
            link.report(DataChannelEvent::Described(description)).await;
            session.run(&mux).await;
        })
    }

    /// Applies the page's description. Later calls only add candidates.
    pub(crate) fn connect(&self, mux: &Mux, id: DataChannelId, remote: Description) {
        if let Some(session) = self.session(id) {
            session.connect(mux, remote);
            self.table.lock().update_addrs(id);
        }
    }

    /// Sends each segment of `contents` as one message.
    pub(crate) fn send(&self, mux: &Mux, id: DataChannelId, contents: &[u8], segment_len: usize) {
        if let Some(session) = self.session(id) {
            session.send(mux, contents.chunks(segment_len.max(1)));
        }
    }

    pub(crate) fn remote_addr(&self, id: DataChannelId) -> Option<SocketAddr> {
        self.session(id)?.remote_addr()
    }

    pub(crate) fn close(&self, mux: &Mux, id: DataChannelId) {
        let mut table = self.table.lock();
        if let Some(session) = table.remove(id) {
            session.close(mux);
        }
        self.is_in_use.store(!table.entries.is_empty(), Relaxed);
    }

    pub(crate) fn close_all(&self, mux: &Mux) {
        let ids: Vec<_> = self.table.lock().entries.keys().copied().collect();
        for id in ids {
            self.close(mux, id);
        }
    }

    /// Processes and removes the channels' datagrams in a batch. Returns whether that emptied it.
    pub(crate) fn extract(
        &self,
        mux: &Mux,
        sources: &Sources<'_>,
        buffer: &mut [u8],
        meta: &mut RecvMeta,
    ) -> bool {
        if !self.is_in_use.load(Relaxed) || meta.len == 0 {
            return false;
        }

        let source = addr::unmap(meta.addr);
        let len = meta.len.min(buffer.len());
        let stride = if meta.stride == 0 { meta.len } else { meta.stride };
        let mut kept = 0;
        for start in (0..len).step_by(stride) {
            let end = len.min(start + stride);
            if self.receive(mux, sources, source, &buffer[start..end]) {
                continue;
            }

            if kept != start {
                buffer.copy_within(start..end, kept);
            }
            kept += end - start;
        }

        meta.len = kept;
        kept == 0
    }

    /// Returns whether a channel has accepted the datagram.
    fn receive(&self, mux: &Mux, sources: &Sources<'_>, source: SocketAddr, datagram: &[u8]) -> bool {
        let is_check = is_ice(datagram);
        if !is_check && !is_dtls(datagram) {
            return false;
        }

        let receivers = self.table.lock().receivers(source, datagram);
        let mut is_accepted = false;
        for (id, session) in receivers {
            if session.receive(mux, sources, source, datagram) {
                is_accepted = true;
                if is_check {
                    self.table.lock().update_addrs(id);
                }
            }
        }
        is_accepted
    }

    fn session(&self, id: DataChannelId) -> Option<Arc<Session>> {
        self.table.lock().entries.get(&id).map(|entry| Arc::clone(&entry.session))
    }
}

#[derive(Debug)]
struct Entry {
    session: Arc<Session>,
    ufrag: String,
    addrs: Vec<SocketAddr>,
}

/// Finds the channel of a datagram. The table is always locked before a session, and never after.
#[derive(Debug, Default)]
struct Table {
    entries: SortedMap<DataChannelId, Entry>,
    by_ufrag: HashMap<String, DataChannelId>,
    /// Channels can share an address, so that a page cannot cut off another one by claiming it.
    by_addr: HashMap<SocketAddr, Vec<DataChannelId>>,
}

impl Table {
    fn insert(&mut self, id: DataChannelId, ufrag: String, session: Arc<Session>) {
        self.by_ufrag.insert(ufrag.clone(), id);
        self.entries.insert(id, Entry { session, ufrag, addrs: Vec::new() });
    }

    fn remove(&mut self, id: DataChannelId) -> Option<Arc<Session>> {
        self.remove_addrs(id);
        let entry = self.entries.remove(&id)?;
        self.by_ufrag.remove(&entry.ufrag);
        Some(entry.session)
    }

    fn update_addrs(&mut self, id: DataChannelId) {
        self.remove_addrs(id);
        let Some(entry) = self.entries.get_mut(&id) else { return };

        entry.addrs = entry.session.addrs();
        for addr in &entry.addrs {
            self.by_addr.entry(*addr).or_default().push(id);
        }
    }

    fn remove_addrs(&mut self, id: DataChannelId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };

        for addr in entry.addrs.drain(..) {
            let ids = self.by_addr.entry(addr).or_default();
            ids.retain(|other| *other != id);
            if ids.is_empty() {
                self.by_addr.remove(&addr);
            }
        }
    }

    /// Returns the channels to which a datagram may belong.
    fn receivers(&self, source: SocketAddr, datagram: &[u8]) -> Vec<(DataChannelId, Arc<Session>)> {
        let ids = match requested_ufrag(datagram) {
            Some(ufrag) => self.by_ufrag.get(ufrag).map(std::slice::from_ref),
            None => self.by_addr.get(&source).map(Vec::as_slice),
        };

        let with_session = |id: &DataChannelId| Some((*id, Arc::clone(&self.entries.get(id)?.session)));
        ids.unwrap_or_default().iter().filter_map(with_session).collect()
    }
}
