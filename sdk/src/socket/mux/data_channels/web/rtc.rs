//! Bindings for the parts of the browser's WebRTC API that a data channel needs.

use std::net::SocketAddr;

use js_sys::{Array, JSON, Map, Promise};
use meetpoint_io::web::{property, resolve};
use serde_json::{Value, json};
use wasm_bindgen::prelude::*;
use web_sys::EventTarget;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(extends = EventTarget, js_name = RTCPeerConnection)]
    #[derive(Clone)]
    pub(super) type PeerConnection;

    #[wasm_bindgen(constructor, catch, js_class = "RTCPeerConnection")]
    fn new(configuration: &JsValue) -> Result<PeerConnection, JsValue>;
    #[wasm_bindgen(method, catch, js_name = createDataChannel)]
    fn create_data_channel(this: &PeerConnection, label: &str, options: &JsValue)
    -> Result<Channel, JsValue>;
    #[wasm_bindgen(method, catch, js_name = setLocalDescription)]
    fn set_local_description(this: &PeerConnection) -> Result<Promise, JsValue>;
    #[wasm_bindgen(method, catch, js_name = setRemoteDescription)]
    fn set_remote_description(this: &PeerConnection, description: &JsValue) -> Result<Promise, JsValue>;
    #[wasm_bindgen(method, catch, js_name = addIceCandidate)]
    fn add_ice_candidate(this: &PeerConnection, candidate: &JsValue) -> Result<Promise, JsValue>;
    #[wasm_bindgen(method, catch, js_name = getStats)]
    fn stats(this: &PeerConnection) -> Result<Promise, JsValue>;
    #[wasm_bindgen(method, getter, js_name = iceConnectionState)]
    pub(super) fn ice_connection_state(this: &PeerConnection) -> String;
    #[wasm_bindgen(method)]
    pub(super) fn close(this: &PeerConnection);

    #[wasm_bindgen(extends = EventTarget, js_name = RTCDataChannel)]
    #[derive(Clone)]
    pub(super) type Channel;

    #[wasm_bindgen(method, setter, js_name = binaryType)]
    fn set_binary_type(this: &Channel, binary_type: &str);
    #[wasm_bindgen(method, getter, js_name = readyState)]
    fn ready_state(this: &Channel) -> String;
    #[wasm_bindgen(method, getter, js_name = bufferedAmount)]
    pub(super) fn buffered_amount(this: &Channel) -> u32;
    #[wasm_bindgen(method, catch)]
    pub(super) fn send(this: &Channel, message: &[u8]) -> Result<(), JsValue>;
}

/// A peer connection with one unordered data channel that never retransmits.
#[derive(Clone)]
pub(super) struct Rtc {
    pub(super) connection: PeerConnection,
    pub(super) channel: Channel,
}

impl Rtc {
    /// Checks that a connection can be created. This also makes the browser start its WebRTC
    /// threads, which would otherwise delay the handshake with the first peer.
    pub(super) fn is_available() -> bool {
        PeerConnection::new(&JsValue::UNDEFINED).inspect(PeerConnection::close).is_ok()
    }

    pub(super) fn new(stun_servers: &[SocketAddr]) -> Result<Self, JsValue> {
        let servers: Value =
            stun_servers.iter().map(|addr| json!({ "urls": format!("stun:{addr}") })).collect();
        let configuration = object(&json!({ "iceServers": servers }))?;
        // Both ends create the channel with the same ID, which saves a round trip.
        let options = object(&json!({ "negotiated": true, "id": 0, "ordered": false, "maxRetransmits": 0 }))?;

        let connection = PeerConnection::new(&configuration)?;
        let channel =
            connection.create_data_channel("meetpoint", &options).inspect_err(|_| connection.close())?;
        channel.set_binary_type("arraybuffer");

        Ok(Self { connection, channel })
    }

    /// Creates and applies the offer or the answer, and returns its SDP.
    pub(super) async fn set_local_description(&self) -> Result<String, JsValue> {
        resolve(self.connection.set_local_description()?).await?;

        let description = property(&self.connection, "localDescription");
        Ok(property(&description, "sdp").as_string().unwrap_or_default())
    }

    pub(super) async fn set_remote_description(&self, is_offer: bool, sdp: &str) -> Result<(), JsValue> {
        let description = object(&json!({ "type": if is_offer { "offer" } else { "answer" }, "sdp": sdp }))?;
        resolve(self.connection.set_remote_description(&description)?).await?;
        Ok(())
    }

    pub(super) async fn add_candidate(&self, attribute: &str) -> Result<(), JsValue> {
        let candidate = object(&json!({ "candidate": attribute, "sdpMLineIndex": 0 }))?;
        resolve(self.connection.add_ice_candidate(&candidate)?).await?;
        Ok(())
    }

    /// Returns the ICE transport, if the channel has been negotiated and the browser exposes it.
    pub(super) fn ice_transport(&self) -> Option<EventTarget> {
        let dtls = property(&property(&self.connection, "sctp"), "transport");
        property(&dtls, "iceTransport").dyn_into().ok()
    }

    /// Returns the remote address of the selected candidate pair, unless the browser hides it.
    pub(super) async fn remote_addr(&self) -> Option<SocketAddr> {
        let stats: Map = resolve(self.connection.stats().ok()?).await.ok()?.unchecked_into();

        // Firefox marks the pair itself, whereas Chromium refers to it from the transport.
        let pair = Array::from(&stats.values()).iter().find_map(|entry| {
            if property(&entry, "selected").is_truthy() {
                return Some(entry);
            }
            let id = property(&entry, "selectedCandidatePairId");
            id.is_truthy().then(|| stats.get(&id))
        })?;

        let remote = stats.get(&property(&pair, "remoteCandidateId"));
        let ip = property(&remote, "address").as_string()?.parse().ok()?;
        Some(SocketAddr::new(ip, property(&remote, "port").as_f64()? as u16))
    }
}

impl Channel {
    pub(super) fn is_closing(&self) -> bool {
        matches!(self.ready_state().as_str(), "closing" | "closed")
    }
}

fn object(value: &Value) -> Result<JsValue, JsValue> {
    JSON::parse(&value.to_string())
}
