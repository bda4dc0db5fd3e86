//! Meetpoint's directory, used as nodes use it: by HTTP, with signed reports, and one signature for many look-ups.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, BufRead as _, Read as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::OnceLock;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use ed25519_dalek::SigningKey;
use meetpoint::Node;
use meetpoint_proto::directory::Signed;
use meetpoint_test_support::binary::Server;

use super::{BlocksArgs, HOLDERS, Stream, unix_ms};
use crate::program::program;
use crate::{HarnessError, followers};

/// The prefix of a private key in PKCS#8 (RFC 8410, section 7).
const PKCS8: [u8; 16] = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

/// A Meetpoint server, with the nodes that report to it.
pub(super) struct Directory {
    pub(super) addr: SocketAddr,
    keys: Vec<SigningKey>,
    /// The signature for all look-ups. The SDK makes a new one every minute.
    lookups: OnceLock<String>,
    /// Only present holders are named.
    _nodes: Vec<Node>,
}

impl Directory {
    /// The first of the servers leads.
    pub(super) async fn start(args: &BlocksArgs, data: &Path) -> Result<(Vec<Server>, Self), HarnessError> {
        let program = program(args.meetpoint.as_deref())?;
        // All nodes have one address here.
        let limit = ["--limit-rest", "4294967295/24h"];
        let serve = |data: &Path, more: &[&str]| -> Result<Server, HarnessError> {
            Ok(Server::on_loopback_by(&program, data, &[&limit[..], more].concat()))
        };
        let secret = followers::secret(data)?;
        let flags = followers::flags(&secret);
        let more: &[&str] = if args.followers > 0 { &flags } else { &[] };
        let mut server = serve(&data.join("server"), more)?;
        let mut servers = followers::start(&mut server, args.followers, serve)?;
        let keys: Vec<_> = (1..=HOLDERS).map(|number| SigningKey::from_bytes(&[number as u8; 32])).collect();
        let mut nodes = Vec::new();
        for (number, key) in keys.iter().enumerate() {
            let file = data.join(format!("key-{number}"));
            write_key(&file, key).map_err(HarnessError::io("a key file"))?;
            let builder = Node::builder(server.url()).name(format!("holder-{number}"));
            let node = builder.join_token(server.join_token()).key_file(&file).start().await;
            nodes.push(node.map_err(|error| HarnessError::Unexpected(error.to_string()))?);
        }
        // The SDK repeats its report until the directory takes writes.
        nodes[0].directory().announce("first", None).await?;
        nodes[0].directory().flush().await?;
        let addr = server.http;
        servers.insert(0, server);
        Ok((servers, Self { addr, keys, lookups: OnceLock::new(), _nodes: nodes }))
    }

    /// Returns the request that reports that a holder has these blocks.
    pub(super) fn report(&self, holder: usize, blocks: Range<usize>) -> Vec<u8> {
        let id = blocks.start;
        let now = unix_ms();
        let mut batch = format!(r#"{{"batchId":"{id}","timestamp":{now},"updates":["#);
        for block in blocks.clone() {
            let comma = if block == blocks.start { "" } else { "," };
            // Writing to a string does not fail.
            let _ = write!(
                batch,
                r#"{comma}{{"type":"LOCATION","blockId":"films/{block:016}","data":{{"held":true}}}}"#
            );
        }
        batch.push_str("]}");
        let body = sign(&self.keys[holder], batch);
        let head = "POST /v1/clusters/default/blocks HTTP/1.1\r\nhost: a\r\ncontent-type: application/json";
        format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
    }

    /// Returns the request that looks up the holders of a block.
    pub(super) fn lookup(&self, block: usize) -> Vec<u8> {
        let signed = self.lookups.get_or_init(|| {
            let all = "GET /v1/clusters/default/blocks/*".to_owned();
            BASE64URL_NOPAD.encode(sign(&self.keys[0], all).as_bytes())
        });
        let request = format!("GET /v1/clusters/default/blocks/films%2F{block:016}");
        format!("{request} HTTP/1.1\r\nhost: a\r\nauthorization: Node {signed}\r\n\r\n").into_bytes()
    }
}

fn write_key(file: &Path, key: &SigningKey) -> io::Result<()> {
    let text = BASE64.encode(&[&PKCS8[..], key.as_bytes()].concat());
    fs::write(file, format!("-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----\n"))?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o600))
}

fn sign(key: &SigningKey, payload: String) -> String {
    serde_json::to_string(&Signed::new(key, unix_ms(), payload)).unwrap_or_default()
}

fn answer(stream: &mut Stream) -> io::Result<String> {
    let (mut head, mut len) = (String::new(), 0);
    while !head.ends_with("\r\n\r\n") {
        let begin = head.len();
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(value) = head[begin..].strip_prefix("content-length: ") {
            len = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; len];
    stream.read_exact(&mut body)?;
    String::from_utf8(body).map_err(io::Error::other)
}

/// Reads the response to a report. Fails unless all locations were accepted.
pub(super) fn expect_accepted(stream: &mut Stream, count: usize) -> io::Result<()> {
    let answer = answer(stream)?;
    if answer.contains(&format!(r#""accepted":{count},"#)) { Ok(()) } else { Err(io::Error::other(answer)) }
}

/// Reads the response to a lookup. Fails unless it lists all holders.
pub(super) fn expect_holders(stream: &mut Stream) -> io::Result<()> {
    let answer = answer(stream)?;
    if answer.matches("nodeId").count() == HOLDERS { Ok(()) } else { Err(io::Error::other(answer)) }
}
