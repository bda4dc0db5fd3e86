//! The wire format of the messages that two nodes exchange to set up a data channel.

use std::net::{IpAddr, SocketAddr};

use super::{Description, IceCandidate};

const DESCRIPTION: u8 = 1;
const ACK: u8 = 2;
const CLOSE: u8 = 3;

const MDNS: u8 = 0;
const IPV4: u8 = 4;
const IPV6: u8 = 6;

/// A signaling message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    /// A random number that the offerer chooses for each channel.
    pub session: u64,
    /// The content.
    pub body: SignalBody,
}

/// The content of a [`Signal`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignalBody {
    /// The sender's description, with all of its candidates so far.
    Description(Description),
    /// Acknowledges the description that had this number of candidates.
    Ack(u8),
    /// The sender has closed the channel.
    Close,
}

impl Signal {
    /// Encodes the message. Returns `None` if it contains an invalid description.
    #[must_use]
    pub fn encode(&self) -> Option<Vec<u8>> {
        let mut bytes = self.session.to_be_bytes().to_vec();
        match &self.body {
            SignalBody::Description(description) if !description.is_valid() => return None,
            SignalBody::Description(description) => write_description(&mut bytes, description),
            SignalBody::Ack(candidates) => bytes.extend([ACK, *candidates]),
            SignalBody::Close => bytes.push(CLOSE),
        }

        Some(bytes)
    }

    /// Decodes and validates a message. Trailing bytes are reserved for extensions, and ignored.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let session = u64::from_be_bytes(take(&mut bytes)?);
        let body = match take(&mut bytes)? {
            [DESCRIPTION] => SignalBody::Description(read_description(&mut bytes)?),
            [ACK] => SignalBody::Ack(*bytes.first()?),
            [CLOSE] => SignalBody::Close,
            _ => return None,
        };

        Some(Self { session, body })
    }
}

/// Appends a description. It must be valid, so that each length fits into one byte.
fn write_description(bytes: &mut Vec<u8>, description: &Description) {
    bytes.push(DESCRIPTION);
    for text in [&description.ufrag, &description.password] {
        bytes.push(text.len() as u8);
        bytes.extend(text.as_bytes());
    }
    bytes.extend(description.fingerprint);

    bytes.push(description.candidates.len() as u8);
    for candidate in &description.candidates {
        let (kind, port, host): (u8, u16, &[u8]) = match candidate {
            IceCandidate::Addr(SocketAddr::V4(addr)) => (IPV4, addr.port(), &addr.ip().octets()),
            IceCandidate::Addr(SocketAddr::V6(addr)) => (IPV6, addr.port(), &addr.ip().octets()),
            IceCandidate::Mdns { uuid, port } => (MDNS, *port, &uuid.to_be_bytes()),
        };
        bytes.push(kind);
        bytes.extend(port.to_be_bytes());
        bytes.extend(host);
    }
}

fn read_description(bytes: &mut &[u8]) -> Option<Description> {
    let ufrag = read_text(bytes)?;
    let password = read_text(bytes)?;
    let fingerprint = take(bytes)?;
    let [count] = take(bytes)?;
    let candidates = (0..count).map(|_| read_candidate(bytes)).collect::<Option<_>>()?;

    let description = Description { ufrag, password, fingerprint, candidates };
    description.is_valid().then_some(description)
}

fn read_text(bytes: &mut &[u8]) -> Option<String> {
    let [len] = take(bytes)?;
    String::from_utf8(bytes.split_off(..usize::from(len))?.to_vec()).ok()
}

fn read_candidate(bytes: &mut &[u8]) -> Option<IceCandidate> {
    let [kind] = take(bytes)?;
    let port = u16::from_be_bytes(take(bytes)?);
    let ip = match kind {
        MDNS => return Some(IceCandidate::Mdns { uuid: u128::from_be_bytes(take(bytes)?), port }),
        IPV4 => IpAddr::from(take::<4>(bytes)?),
        IPV6 => IpAddr::from(take::<16>(bytes)?),
        _ => return None,
    };

    Some(IceCandidate::Addr(SocketAddr::new(ip, port)))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}
