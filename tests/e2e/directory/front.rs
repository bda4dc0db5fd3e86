//! A directory on loopback, in front of a real server: it answers what is about blocks, and passes on everything else.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint::NodeId;
use meetpoint_proto::directory::{Accepted, Batch, BlockId, Held, Metadata, Rejected, Signed, Update};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

/// The request by which nodes report on themselves meanwhile. No faults are injected into it.
const ANNOUNCE: &str = "POST /v1/clusters/default/peers/announce ";

/// A fault that the directory injects instead of answering a request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    /// Closes the connection.
    Away,
    /// Applies the request, and closes the connection.
    LosesAnswer,
    /// Answers by this status and does nothing.
    Status(u16),
}

#[derive(Default)]
pub(crate) struct State {
    /// The faults for the next requests.
    pub(crate) faults: VecDeque<Fault>,
    /// The ids of all batches that came, and whose they were.
    pub(crate) batches: Vec<(NodeId, String)>,
    /// Connections on which there was something about blocks.
    pub(crate) connections: usize,
    known: BTreeSet<(NodeId, String)>,
    blocks: BTreeMap<BlockId, Block>,
}

#[derive(Default)]
struct Block {
    temperature: f64,
    metadata: Option<Metadata>,
    /// In the order of their announcements, which stands for their distance.
    holders: Vec<NodeId>,
}

/// A proxy before a real server that answers the requests about blocks itself.
pub(crate) struct Front {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
}

impl Front {
    pub(crate) async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let state = Arc::default();
        let front = Self { url, state: Arc::clone(&state) };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, server, Arc::clone(&state)));
            }
        });
        front
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// The end of the head, and the length of the body.
fn head(bytes: &[u8]) -> Option<(usize, usize)> {
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n")? + 4;
    let len = field(&String::from_utf8_lossy(&bytes[..end]), "content-length")
        .map_or(0, |len| len.parse().expect("a length"));
    Some((end, len))
}

fn field(head: &str, name: &str) -> Option<String> {
    let mut fields = head.lines().filter_map(|line| line.split_once(": "));
    fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
}

#[allow(clippy::disallowed_methods, reason = "this is no node")]
async fn serve(mut stream: TcpStream, server: SocketAddr, state: Arc<Mutex<State>>) {
    let (mut bytes, mut is_counted) = (Vec::new(), false);
    loop {
        let Some((end, len)) = head(&bytes) else {
            if stream.read_buf(&mut bytes).await.unwrap_or(0) == 0 {
                return;
            }
            continue;
        };
        let text = String::from_utf8_lossy(&bytes[..end]).into_owned();
        if !text.contains("/blocks") && !text.starts_with(ANNOUNCE) {
            let mut passed_on = TcpStream::connect(server).await.expect("the server");
            passed_on.write_all(&bytes).await.expect("it goes on");
            // Either side may end it.
            let _ = copy_bidirectional(&mut stream, &mut passed_on).await;
            return;
        }
        while bytes.len() < end + len {
            assert!(stream.read_buf(&mut bytes).await.expect("a body") > 0);
        }
        let body = String::from_utf8(bytes[end..end + len].to_vec()).expect("UTF-8");
        bytes.drain(..end + len);
        let answer = if text.starts_with(ANNOUNCE) {
            Some((200, json!({ "until": meetpoint::clock::unix_ms() + 90_000 })))
        } else {
            let mut state = state.lock();
            state.connections += usize::from(!is_counted);
            is_counted = true;
            state.request(&text, &body)
        };
        let Some((status, answer)) = answer else { return };
        let answer =
            format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{answer}", answer.to_string().len());
        if stream.write_all(answer.as_bytes()).await.is_err() {
            return;
        }
    }
}

fn problem(status: u16, code: &str) -> (u16, Value) {
    (status, json!({ "status": status, "code": code, "detail": "so it is", "hint": "do better" }))
}

impl State {
    /// `None`: the connection is closed.
    fn request(&mut self, head: &str, body: &str) -> Option<(u16, Value)> {
        let line = head.lines().next()?.strip_suffix(" HTTP/1.1").expect("HTTP/1.1");
        let fault = self.faults.pop_front();
        match fault {
            Some(Fault::Away) => return None,
            Some(Fault::Status(status)) => return Some(problem(status, "scripted")),
            Some(Fault::LosesAnswer) | None => {}
        }
        let answer = if line == "POST /v1/clusters/default/blocks" {
            self.batch(&serde_json::from_str(body).expect("a signed text"))
        } else {
            self.look_up(line, &field(head, "authorization").expect("a signature"))
        };
        fault.is_none().then_some(answer)
    }

    fn batch(&mut self, signed: &Signed) -> (u16, Value) {
        let node = signed.verify(meetpoint::clock::unix_ms()).expect("a good signature");
        let Batch { batch_id, updates, .. } = serde_json::from_str(&signed.payload).expect("a batch");
        self.batches.push((node, batch_id.clone()));
        if !self.known.insert((node, batch_id)) {
            return (200, json!(Accepted { repeated: true, ..Accepted::default() }));
        }
        let mut rejected = Vec::new();
        for (index, update) in updates.into_iter().enumerate() {
            match update {
                Update::Temperature { block_id, data } => match self.blocks.get_mut(&block_id) {
                    Some(block) => block.temperature += data.amount,
                    None => rejected.push(Rejected { index, reason: "nobody has it".to_owned() }),
                },
                Update::Location { block_id, data: Held { held } } => {
                    let holders = &mut self.blocks.entry(block_id).or_default().holders;
                    holders.retain(|holder| *holder != node);
                    holders.extend(held.then_some(node));
                }
                Update::Metadata { block_id, data } => {
                    self.blocks.entry(block_id).or_default().metadata = Some(*data);
                }
            }
        }
        (200, json!(Accepted { rejected, ..Accepted::default() }))
    }

    fn look_up(&self, line: &str, authorization: &str) -> (u16, Value) {
        let signed = authorization.strip_prefix("Node ").expect("the scheme");
        let signed = data_encoding::BASE64URL_NOPAD.decode(signed.as_bytes()).expect("base64url");
        let signed: Signed = serde_json::from_slice(&signed).expect("a signed text");
        signed.verify(meetpoint::clock::unix_ms()).expect("a good signature");
        assert_eq!(signed.payload, "GET /v1/clusters/default/blocks/*", "one signature for all look-ups");
        let id = line.strip_prefix("GET /v1/clusters/default/blocks/").expect("a block");
        let id = id.replace("%2F", "/").replace("%20", " ");
        let Some((id, block)) = self.blocks.iter().find(|(known, _)| known.as_str() == id) else {
            return problem(404, "unknown_block");
        };
        let holder = |node: &NodeId| json!({ "nodeId": node, "name": node.to_string()[..8], "since": 1_790_000_000_000_u64 });
        let holders: Vec<Value> = block.holders.iter().map(holder).collect();
        let Block { temperature, metadata, .. } = block;
        (200, json!({ "blockId": id, "temperature": temperature, "metadata": metadata, "holders": holders }))
    }
}
