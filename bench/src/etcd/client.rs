//! A minimal etcd client: it stores values, by gRPC over HTTP/2 without TLS, one call at a time.
//!
//! Headers of answers are not read: an answer without a message is a refusal.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// A larger frame needs a setting that this client does not send (RFC 9113, section 4.2).
const MAX_FRAME_BYTES: usize = 16_384;

// Types and flags of frames (RFC 9113, section 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// One connection to a member.
pub(super) struct Client {
    stream: BufReader<TcpStream>,
    /// The stream id of the next call.
    id: u32,
}

struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

impl Client {
    pub(super) async fn connect(member: SocketAddr) -> io::Result<Self> {
        let mut stream = TcpStream::connect(member).await?;
        stream.set_nodelay(true)?;
        stream.write_all(&[PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()).await?;
        Ok(Self { stream: BufReader::new(stream), id: 1 })
    }

    /// Returns once the value is on the disks of a majority.
    pub(super) async fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        // PutRequest: the key is field 1, the value field 2.
        let message = [field(1, key), field(2, value)].concat();
        let len = u32::try_from(message.len()).map_err(io::Error::other)?;
        let message = [&[0], &len.to_be_bytes()[..], &message].concat();
        let id = self.id;
        self.id += 2;
        let call = [
            frame(HEADERS, END_HEADERS, id, &headers("/etcdserverpb.KV/Put")),
            frame(DATA, END_STREAM, id, &message),
        ];
        self.stream.write_all(&call.concat()).await?;
        if self.answer(id).await? { Ok(()) } else { Err(io::Error::other("etcd refuses a value")) }
    }

    /// Whether the call is answered by a message.
    async fn answer(&mut self, id: u32) -> io::Result<bool> {
        let mut has_message = false;
        loop {
            let Frame { kind, flags, stream, payload } = self.receive().await?;
            match kind {
                SETTINGS | PING if flags & ACK == 0 => {
                    let echo = if kind == PING { &payload[..] } else { &[] };
                    self.stream.write_all(&frame(kind, ACK, 0, echo)).await?;
                }
                DATA if !payload.is_empty() => {
                    has_message = true;
                    // Otherwise the member may send no more after 64 KiB in all.
                    let taken = (payload.len() as u32).to_be_bytes();
                    self.stream.write_all(&frame(WINDOW_UPDATE, 0, 0, &taken)).await?;
                }
                RST_STREAM | GOAWAY => return Err(io::ErrorKind::ConnectionReset.into()),
                _ => {}
            }
            if stream == id && matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                return Ok(has_message);
            }
        }
    }

    async fn receive(&mut self) -> io::Result<Frame> {
        let mut head = [0; 9];
        self.stream.read_exact(&mut head).await?;
        let [a, b, c, kind, flags, stream @ ..] = head;
        let len = u32::from_be_bytes([0, a, b, c]) as usize;
        if len > MAX_FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut payload = vec![0; len];
        self.stream.read_exact(&mut payload).await?;
        Ok(Frame { kind, flags, stream: u32::from_be_bytes(stream), payload })
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A field of a Protocol Buffers message that holds bytes.
fn field(number: u8, value: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut len = value.len();
    while len >= 0x80 {
        field.push(len as u8 | 0x80);
        len >>= 7;
    }
    field.push(len as u8);
    field.extend(value);
    field
}

/// The headers of a call, with names from the static table of RFC 7541 and no compression.
fn headers(path: &str) -> Vec<u8> {
    let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    // `:method: POST` and `:scheme: http` are entries 3 and 6; the names `:path`, `:authority` and `content-type` are 4, 1 and 31.
    let mut block = vec![0x83, 0x86];
    for (name, value) in [(&[4][..], path), (&[1], "etcd"), (&[15, 16], "application/grpc")] {
        block.extend(name);
        block.extend(text(value));
    }
    block.push(0);
    block.extend(text("te"));
    block.extend(text("trailers"));
    block
}
