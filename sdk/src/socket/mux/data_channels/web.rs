//! A page's data channels, each on its own `RTCPeerConnection`.
//!
//! Messages are sent and received synchronously. One task per channel performs the browser's
//! asynchronous negotiation, and reports its progress to the driver.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use js_sys::{ArrayBuffer, Uint8Array};
use meetpoint_agent::data_channel::{
    DataChannelEnd, DataChannelEvent, DataChannelId, DataChannelSetup, Description, IceCandidate,
    MAX_CANDIDATES,
};
use meetpoint_io::time::{Instant, sleep};
use meetpoint_io::web::{self, Listener, property};
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use wasm_bindgen::{JsCast as _, JsValue};

use super::bundles::{ANNOUNCEMENT, Bundler, MAX_BUNDLE_LEN, PACKET_LEN};
use super::{Link, Mux, Sources, count};

mod rtc;

use rtc::Rtc;

/// The maximum number of channels. Chromium allows a page 500 peer connections, which includes the
/// application's own. Further peers stay relayed.
const MAX_CHANNELS: usize = 128;
/// Packets are dropped while the browser has buffered this many bytes, so that QUIC slows down.
const MAX_BUFFERED_BYTES: u32 = 256 << 10;
/// The number of the peer's candidates that one channel accepts, which allows for address changes.
const MAX_REMOTE_CANDIDATES: usize = 4 * MAX_CANDIDATES;
/// The capacity of a channel's queue of negotiation steps. There is about one per candidate.
const MAX_QUEUED_STEPS: usize = 64;
/// Creating a connection keeps the browser busy, so the first relayed packets are sent before that.
/// The offer has to wait for the relayed path anyway.
const OFFER_DELAY: Duration = Duration::from_millis(15);

/// The open and connecting channels of a page.
#[derive(Default)]
pub(crate) struct DataChannels(Mutex<SortedMap<DataChannelId, Entry>>);

struct Entry {
    rtc: Option<Rtc>,
    steps: mpsc::Sender<Step>,
    closed: CancellationToken,
    remote_addr: Option<SocketAddr>,
    bundler: Bundler,
}

enum Step {
    Connect(Description),
    Gathered(IceCandidate),
    IceChanged,
}

impl DataChannels {
    /// Returns `None` without WebRTC, for example in a worker or in Node.js.
    pub(crate) fn support() -> Option<DataChannelEnd> {
        Rtc::is_available().then_some(DataChannelEnd::Page)
    }

    /// Creates a channel, and returns a future that runs until the channel closes.
    pub(crate) fn open(&self, mux: &Arc<Mux>, setup: DataChannelSetup, link: Link) -> BoxFuture<'static, ()> {
        if self.0.lock().len() >= MAX_CHANNELS {
            log_failure(&"too many channels".into());
            return Box::pin(async {});
        }

        let (steps, queued) = mpsc::channel(MAX_QUEUED_STEPS);
        let closed = CancellationToken::new();
        let entry = Entry {
            rtc: None,
            steps: steps.clone(),
            closed: closed.clone(),
            remote_addr: None,
            bundler: Bundler::default(),
        };
        self.0.lock().insert(link.id, entry);

        let mux = Arc::clone(mux);
        Box::pin(web::local(async move {
            if setup.is_offerer {
                sleep(OFFER_DELAY).await;
            }
            let Some(rtc) = mux.data_channels.create_connection(link.id, &setup) else { return };

            let mut negotiation = Negotiation {
                rtc,
                mux,
                link: link.clone(),
                is_offerer: setup.is_offerer,
                local: None,
                remote_candidates: None,
                steps,
                pair_changes: None,
            };
            let opened = Arc::new(Notify::new());
            let _listeners = negotiation.listen(&opened, &closed);

            // This must not wait for a step of the negotiation, such as a query for statistics.
            let report_open = async {
                opened.notified().await;
                link.report(DataChannelEvent::Opened).await;
                std::future::pending::<()>().await;
            };

            tokio::select! {
                () = closed.cancelled() => {}
                () = report_open => {}
                Err(error) = negotiation.run(queued) => log_failure(&error),
            }
        }))
    }

    /// Returns `None` if the browser fails, or if the channel has been closed in the meantime.
    fn create_connection(&self, id: DataChannelId, setup: &DataChannelSetup) -> Option<Rtc> {
        let mut channels = self.0.lock();
        let entry = channels.get_mut(&id)?;

        entry.rtc = Rtc::new(&setup.stun_servers).inspect_err(log_failure).ok();
        entry.rtc.clone()
    }

    /// Applies the peer's description, or adds its new candidates.
    pub(crate) fn connect(&self, _mux: &Mux, id: DataChannelId, remote: Description) {
        if let Some(entry) = self.0.lock().get(&id)
            && entry.steps.try_send(Step::Connect(remote)).is_err()
        {
            entry.closed.cancel();
        }
    }

    /// Sends the segments of `contents`, as separate messages or in bundles.
    pub(crate) fn send(&self, mux: &Mux, id: DataChannelId, contents: &[u8], segment_len: usize) {
        let mut channels = self.0.lock();
        let Some(Entry { rtc: Some(Rtc { channel, .. }), closed, bundler, .. }) = channels.get_mut(&id)
        else {
            return count(&mux.counters.no_path, 1);
        };

        let message_len = bundler.on_send(Instant::now(), contents.len(), segment_len);
        for message in contents.chunks(message_len) {
            let packets = message.len().div_ceil(segment_len) as u64;
            if channel.buffered_amount() > MAX_BUFFERED_BYTES {
                count(&mux.counters.send_failed, packets);
            } else if channel.send(message).is_err() {
                count(&mux.counters.send_failed, packets);
                // The browser only reports a closure after the peer has confirmed it.
                if channel.is_closing() {
                    return closed.cancel();
                }
            }
        }
    }

    /// Returns the peer's address, unless the browser hides it.
    pub(crate) fn remote_addr(&self, id: DataChannelId) -> Option<SocketAddr> {
        self.0.lock().get(&id)?.remote_addr
    }

    /// Never takes a datagram, because no channel uses the UDP socket.
    pub(crate) fn extract(
        &self,
        _mux: &Mux,
        _sources: &Sources<'_>,
        _buffer: &mut [u8],
        _meta: &mut RecvMeta,
    ) -> bool {
        false
    }

    pub(crate) fn close(&self, _mux: &Mux, id: DataChannelId) {
        self.0.lock().remove(&id);
    }

    pub(crate) fn close_all(&self, _mux: &Mux) {
        self.0.lock().clear();
    }
}

impl fmt::Debug for DataChannels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataChannels").finish_non_exhaustive()
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.closed.cancel();
        if let Some(rtc) = &self.rtc {
            rtc.connection.close();
        }
    }
}

/// The offer and answer of one channel.
struct Negotiation {
    rtc: Rtc,
    mux: Arc<Mux>,
    link: Link,
    is_offerer: bool,
    local: Option<Description>,
    /// The candidates that the browser knows, or `None` before it has the peer's description.
    remote_candidates: Option<Vec<IceCandidate>>,
    steps: mpsc::Sender<Step>,
    pair_changes: Option<Listener>,
}

impl Negotiation {
    /// Subscribes to the browser's events.
    fn listen(&self, opened: &Arc<Notify>, closed: &CancellationToken) -> Vec<Listener> {
        let Rtc { connection, channel } = &self.rtc;
        let mux = Arc::clone(&self.mux);
        let link = self.link.clone();
        let opened = Arc::clone(opened);
        let candidates = self.steps.clone();
        let changes = self.steps.clone();

        let mut listeners = vec![
            Listener::new(channel, "message", move |event| receive(&mux, &link, event.unchecked_ref())),
            Listener::new(channel, "open", move |_| opened.notify_one()),
            Listener::new(connection, "icecandidate", move |event| {
                let attribute = property(&property(&event, "candidate"), "candidate").as_string();
                if let Some(candidate) = attribute.as_deref().and_then(IceCandidate::from_sdp) {
                    // A full queue already holds more candidates than a description can.
                    let _ = candidates.try_send(Step::Gathered(candidate));
                }
            }),
            Listener::new(connection, "iceconnectionstatechange", move |_| {
                // The agent's checks also detect a failure.
                let _ = changes.try_send(Step::IceChanged);
            }),
        ];

        for name in ["closing", "close"] {
            let closed = closed.clone();
            listeners.push(Listener::new(channel, name, move |_| closed.cancel()));
        }

        listeners
    }

    async fn run(&mut self, mut steps: mpsc::Receiver<Step>) -> Result<(), JsValue> {
        if self.is_offerer {
            self.describe().await?;
        }

        while let Some(step) = steps.recv().await {
            match step {
                Step::Connect(remote) => self.connect(remote).await?,
                Step::Gathered(candidate) => self.add_local_candidate(candidate).await,
                Step::IceChanged => self.review_ice().await?,
            }
        }

        Ok(())
    }

    /// Creates and reports the offer or the answer. The browser then starts to gather candidates.
    async fn describe(&mut self) -> Result<(), JsValue> {
        let sdp = self.rtc.set_local_description().await?;
        let local = Description::from_sdp(&sdp).ok_or("the browser's description is not supported")?;

        self.local = Some(local.clone());
        self.link.report(DataChannelEvent::Described(local)).await;
        Ok(())
    }

    async fn connect(&mut self, remote: Description) -> Result<(), JsValue> {
        if self.remote_candidates.is_none() {
            let sdp = remote.to_sdp(!self.is_offerer).ok_or("the peer's description is invalid")?;
            self.rtc.set_remote_description(!self.is_offerer, &sdp).await?;
            if !self.is_offerer {
                self.describe().await?;
            }

            let steps = self.steps.clone();
            self.pair_changes = self.rtc.ice_transport().map(|transport| {
                Listener::new(&transport, "selectedcandidatepairchange", move |_| {
                    let _ = steps.try_send(Step::IceChanged);
                })
            });
        }

        let known = self.remote_candidates.get_or_insert_default();
        for candidate in remote.candidates {
            if known.len() < MAX_REMOTE_CANDIDATES && !known.contains(&candidate) {
                // If the browser rejects one address, the others may still work.
                let _ = self.rtc.add_candidate(&candidate.to_sdp(known.len())).await;
                known.push(candidate);
            }
        }

        Ok(())
    }

    async fn add_local_candidate(&mut self, candidate: IceCandidate) {
        let Some(local) = &mut self.local else { return };

        // Local addresses are gathered first, and have to leave room for the public ones.
        let limit = if candidate.is_public() { MAX_CANDIDATES } else { MAX_CANDIDATES / 2 };
        if local.candidates.len() < limit && !local.candidates.contains(&candidate) {
            local.candidates.push(candidate);
            self.link.report(DataChannelEvent::Described(local.clone())).await;
        }
    }

    async fn review_ice(&self) -> Result<(), JsValue> {
        match self.rtc.connection.ice_connection_state().as_str() {
            "failed" | "closed" => return Err("no candidate pair works".into()),
            "connected" | "completed" => {
                let remote_addr = self.rtc.remote_addr().await;
                if let Some(entry) = self.mux.data_channels.0.lock().get_mut(&self.link.id) {
                    entry.remote_addr = remote_addr;
                }
            }
            _ => {}
        }

        Ok(())
    }
}

/// Moves the packets of a message into the socket's bounded queues.
fn receive(mux: &Mux, link: &Link, event: &web_sys::MessageEvent) {
    let has_valid_len = |data: &ArrayBuffer| (1..=MAX_BUNDLE_LEN).contains(&(data.byte_length() as usize));
    let Some(data) = event.data().dyn_into().ok().filter(has_valid_len) else {
        return count(&mux.counters.stray, 1);
    };
    let message = Uint8Array::new(&data).to_vec();

    let channels = &mux.data_channels;
    if channels.0.lock().get_mut(&link.id).is_some_and(|entry| entry.bundler.on_receive(&message)) {
        channels.send(mux, link.id, ANNOUNCEMENT, ANNOUNCEMENT.len());
    }

    if message != ANNOUNCEMENT {
        let sources = mux.paths.sources();
        for packet in message.chunks(PACKET_LEN) {
            link.deliver(mux, &sources, packet);
        }
    }
}

fn log_failure(error: &JsValue) {
    tracing::debug!(error = web::describe(error), "data channel failed");
}
