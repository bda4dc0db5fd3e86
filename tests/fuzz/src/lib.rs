//! The fuzz targets: plain functions that take bytes and panic when they find a fault.
//!
//! Each function of [`TARGETS`] runs in two ways. Under libFuzzer (`tests/fuzz/run`, the crate in `libfuzzer/`) it runs for any
//! length of time. Under `cargo test` it replays the inputs that libFuzzer kept (`corpus/`), inputs that once failed
//! (`regressions/`), and a fixed number of seeded mutations of these, the same ones each time.
//!
//! A target for a parser compares it with a slow one written here from the RFC, or checks that accepted input survives a round
//! trip. [`server()`] runs the whole STUN and TURN server against a model built from its responses.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

mod agent;
mod codecs;
mod control;
mod data_channel;
mod input;
mod meeting;
mod message;
mod mutate;
mod node;
mod passes;
mod pipe;
mod proxy_protocol;
mod relay_client;
mod seed_link;
mod server;
mod signal;
mod stream;
mod text;
mod tls;
mod username;
mod websocket;
mod wire;

pub use agent::agent;
pub use codecs::{Difference, differences, stun_codecs};
pub use control::{certificate, frames};
pub use data_channel::{data_channel, sctp};
pub use meeting::meeting;
pub use message::{stun_address, stun_message};
pub use mutate::{SeededRng, mutate};
pub use node::{flow, lan, report, router, seed_list};
pub use passes::{jwk_set, pass};
pub use proxy_protocol::proxy_protocol;
pub use relay_client::{is_relayed, relay_client};
pub use seed_link::seed_link;
pub use server::{SEED, play, server};
pub use signal::signal;
pub use stream::stream;
pub use text::{cidr, join_token, words};
pub use tls::tls;
pub use username::username;
pub use websocket::websocket;

/// A fuzz target.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// The name of the target, of its corpus folder and of its libFuzzer program.
    pub name: &'static str,
    /// The function to fuzz.
    pub run: fn(&[u8]),
    /// The longest useful input.
    pub max_len: usize,
    /// The target's share of the runs in tests; a cheap target has a larger one.
    pub share: u32,
    /// The dictionary: byte strings that mutations insert.
    pub words: &'static [&'static [u8]],
}

const COOKIE: &[u8] = &wire::COOKIE;
const FRAME_WORDS: &[&[u8]] = &[
    b"{\"type\":\"",
    b"hello",
    b"proof",
    b"candidates",
    b"connect",
    b"introduction",
    b"welcome",
    b"\":",
    b",\"",
    b"null",
    b"4294967296",
    b"-1",
    b"\\u0000",
    b"\"20.0.0.1:4000\"",
    b"[[[[",
    b"}",
];
const MEETING_WORDS: &[&[u8]] = &[
    b"{\"type\":\"half\",",
    b"{\"type\":\"meeting\",",
    b"connect",
    b"refused",
    b"\"asks\":true",
    b"\"candidates\":[",
    b"\"20.0.0.1:4000\"",
    b"\"[fe80::1%2]:1\"",
    b"18446744073709551615",
    b"a4dqobyha4dqobyha4dqobyha4",
    b",",
    b"]}",
];
const TEXT_WORDS: &[&[u8]] = &[
    b"mpj1",
    b"@",
    b":",
    b"[::1]",
    b"::ffff:",
    b"/32",
    b"/128",
    b"10.0.0.0",
    b".",
    b"-",
    b"65535",
    b"2002:",
    b"00",
];
const STUN_WORDS: &[&[u8]] = &[
    COOKIE,
    &[0x00, 0x01],
    &[0x00, 0x08, 0x00, 0x14],
    &[0x00, 0x1C, 0x00, 0x20],
    &[0x80, 0x28, 0x00, 0x04],
    &[0x00, 0x20, 0x00, 0x08, 0x00, 0x01],
    &[0x00, 0x12, 0x00, 0x14, 0x00, 0x02],
    &[0x80, 0x20],
];
const LAN_WORDS: &[&[u8]] = &[
    b"{\"meetpoint\":1",
    b"\"id\":\"",
    b"\"name\":\"",
    b"\"address\":\"",
    b"\"port\":",
    b"\"capabilities\":[",
    b"10.0.0.1",
    b"::ffff:",
    b"._meetpoint._tcp.local.",
    b"main",
    b",",
    b"}",
];
const LIST_WORDS: &[&[u8]] = &[
    b"HTTP/1.1 200 OK\r\n",
    b"Content-Length: ",
    b"Transfer-Encoding: ",
    b"\r\n\r\n",
    b"{\"address\":\"",
    b"\"fingerprint\":",
    b"\"priority\":",
    b"https://",
    b"a@h:1",
    b"# ",
    b"[",
    b"]",
    b"\n",
];
const ROUTER_WORDS: &[&[u8]] = &[
    b"LOCATION: http://10.0.0.1:5000/",
    b"<service>",
    b"</service>",
    b"<serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>",
    b"<controlURL>",
    b"</controlURL>",
    b"<URLBase>http://10.0.0.1:80/</URLBase>",
    b"<NewExternalIPAddress>",
    b"</NewExternalIPAddress>",
    b"&amp;",
    b"\r\n",
    &[2, 0x80, 0, 0],
    &[0, 0x80, 0, 0],
];
const REPORT_WORDS: &[&[u8]] = &[
    b"{\"mapping\":\"",
    b"\"filtering\":\"",
    b"\"allocator\":{\"kind\":\"",
    b"endpoint_independent",
    b"address_and_port_dependent",
    b"sequential",
    b"block",
    b"\"delta\":",
    b"\"first\":",
    b"}\n",
];
/// Useful step sequences for the relay client's target.
const RELAY_WORDS: &[&[u8]] =
    &[&[1, 1, 1], &[1, 0, 7, 0], &[5, 0], &[4, 0], COOKIE, &[0x01, 0x03], &[0x40, 0x00]];
/// Useful step sequences for the server's target.
const PLAY_WORDS: &[&[u8]] =
    &[&[19, 0, 0, 0], &[19, 1, 0, 0], &[19, 5, 4, 0], &[0, 2, 0, 0], &[13, 8], &[12, 0], &[12, 1]];
/// Steps of the TLS target: two round trips, a write, and injected records.
const TLS_WORDS: &[&[u8]] = &[
    &[0, 0],
    &[1, 0x40, 1],
    &[4, 0, 6, 20, 3, 3, 0, 1, 1],
    &[4, 0, 7, 21, 3, 3, 0, 2, 1, 0],
    &[4, 0, 5, 23, 3, 3, 0, 0],
];
/// Empty frames: a first and a last fragment, a ping and a close frame. Then two extended lengths.
const WEBSOCKET_WORDS: &[&[u8]] =
    &[b"\x01\x80mask", b"\x80\x80mask", b"\x89\x80mask", b"\x88\x80mask", b"\xFE\0\x7E", &[0xFF; 9]];
/// The starts of DTLS records.
const DTLS_WORDS: &[&[u8]] = &[b"\x16\xFE\xFD\0\0", b"\x17\xFE\xFD\0\x01", b"\x2E", b"\x2F", COOKIE];
/// The headers of a first, middle and last fragment, and of FORWARD-TSN.
const SCTP_WORDS: &[&[u8]] = &[&[0, 6, 0, 20], &[0, 4, 0, 20], &[0, 5, 0, 20], &[192, 0, 0, 8], &[0xFF; 4]];
const PASS_WORDS: &[&[u8]] =
    &[b"\"tags\":[", b"\"nbf\":", b"\"crit\":[],", b"1e99", b"-1", b"null", b"\\u0000", b"*", b"\n", b"."];
const KEY_WORDS: &[&[u8]] =
    &[b"\"d\":\"\",", b"\"alg\":\"PS256\",", b"\"use\":\"enc\",", b"P-384", b"RSA", b"AAAA", b"PRIVATE"];
const PROXY_WORDS: &[&[u8]] = &[b"TCP6 ", b"UNKNOWN", b"::1 ", b"\r\n", &[0x21, 0x21], &[0x20, 0], &[0, 0]];

/// All fuzz targets.
pub const TARGETS: [Target; 28] = [
    Target { name: "agent", run: agent, max_len: 1024, share: 1, words: STUN_WORDS },
    Target { name: "certificate", run: certificate, max_len: 256, share: 4, words: TEXT_WORDS },
    Target { name: "cidr", run: cidr, max_len: 128, share: 100, words: TEXT_WORDS },
    Target { name: "data_channel", run: data_channel, max_len: 2048, share: 2, words: DTLS_WORDS },
    Target { name: "flow", run: flow, max_len: 512, share: 50, words: &[&[0xF7]] },
    Target { name: "frames", run: frames, max_len: 4096, share: 25, words: FRAME_WORDS },
    Target { name: "join_token", run: join_token, max_len: 300, share: 25, words: TEXT_WORDS },
    Target { name: "jwk_set", run: jwk_set, max_len: 2048, share: 25, words: KEY_WORDS },
    Target { name: "lan", run: lan, max_len: 1300, share: 50, words: LAN_WORDS },
    Target { name: "meeting", run: meeting, max_len: 4096, share: 10, words: MEETING_WORDS },
    Target { name: "pass", run: pass, max_len: 2048, share: 10, words: PASS_WORDS },
    Target { name: "proxy_protocol", run: proxy_protocol, max_len: 107, share: 100, words: PROXY_WORDS },
    Target { name: "relay_client", run: relay_client, max_len: 1024, share: 1, words: RELAY_WORDS },
    Target { name: "report", run: report, max_len: 600, share: 50, words: REPORT_WORDS },
    Target { name: "router", run: router, max_len: 2048, share: 50, words: ROUTER_WORDS },
    Target { name: "sctp", run: sctp, max_len: 4096, share: 25, words: SCTP_WORDS },
    Target { name: "seed_link", run: seed_link, max_len: 2048, share: 25, words: FRAME_WORDS },
    Target { name: "seed_list", run: seed_list, max_len: 2048, share: 25, words: LIST_WORDS },
    Target { name: "server", run: server, max_len: 2048, share: 10, words: PLAY_WORDS },
    Target { name: "signal", run: signal, max_len: 800, share: 50, words: &[b"\r\n", b".local", b" ", b":"] },
    Target { name: "stream", run: stream, max_len: 512, share: 50, words: STUN_WORDS },
    Target { name: "stun_address", run: stun_address, max_len: 64, share: 100, words: STUN_WORDS },
    Target { name: "stun_codecs", run: stun_codecs, max_len: 512, share: 50, words: STUN_WORDS },
    Target { name: "stun_message", run: stun_message, max_len: 512, share: 100, words: STUN_WORDS },
    Target { name: "tls", run: tls, max_len: 1024, share: 1, words: TLS_WORDS },
    Target { name: "username", run: username, max_len: 600, share: 25, words: TEXT_WORDS },
    Target { name: "websocket", run: websocket, max_len: 1024, share: 10, words: WEBSOCKET_WORDS },
    Target { name: "words", run: words, max_len: 300, share: 50, words: TEXT_WORDS },
];
