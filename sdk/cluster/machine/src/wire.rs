//! The frames that members send each other.
//!
//! A frame is a version, a kind, a list of claims, each with its own length, and the epoch of the sender's quorum record. Later
//! versions may append fields to the frame and to each claim, and add kinds: a member ignores what it does not know. The epoch and
//! a claim's confirmation were appended so. The sender is known by the connection that brings the frame.

use std::collections::BTreeSet;

use meetpoint_proto::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

use crate::quorum::QuorumRecord;
use crate::record::{CONFIRMATIONS, Claim, Confirmation, MAX_DETAILS, Member, Profile, Standing};

/// The version that this code writes. This code also reads all later versions of the same form.
const VERSION: u8 = 1;
/// The longest frame: with QUIC's and UDP's headers it fits into any path's packets.
pub const MAX_FRAME: usize = 1_000;
/// Claims in one frame; fewer fit into a datagram.
const MAX_CLAIMS: u8 = 64;
/// Bytes that a frame keeps free for its epoch.
const MAX_EPOCH_LEN: usize = 10;
/// Groups that a view is compared by.
pub(crate) const GROUPS: usize = 16;

/// The purpose of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Asks for an immediate [`Kind::Ack`].
    Ping,
    /// Answers a ping.
    Ack,
    /// Ping this member, and send an [`Kind::IndirectAck`] if it answers.
    PingRequest(NodeId),
    /// This member has answered.
    IndirectAck(NodeId),
    /// Nothing but claims.
    Gossip,
    /// A digest of each group of the sender's view. The receiver answers with [`Kind::Difference`].
    Digests([u64; GROUPS]),
    /// The sender's entries in the groups that differ; several frames if necessary.
    Difference,
    /// The sender's [`QuorumRecord`], for a member that may have an earlier one.
    QuorumRecord,
}

/// Why a frame was not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum FrameError {
    #[error("malformed cluster frame")]
    Malformed,
    #[error("unknown frame type")]
    Unknown,
}

#[derive(Deserialize)]
struct FrameText<'a> {
    /// Read only to reach the following fields.
    #[serde(rename = "version")]
    _version: u8,
    kind: u8,
    body: &'a [u8],
    #[serde(borrow)]
    claims: Vec<&'a [u8]>,
}

/// The part of a claim that follows the member's id.
#[derive(Serialize, Deserialize)]
struct ClaimText<'a> {
    incarnation: u64,
    standing: u8,
    accusers: BTreeSet<u32>,
    name: &'a str,
    started_unix_ms: u64,
    #[serde(borrow)]
    details: Bytes<'a>,
}

/// Bytes that are copied as a whole; serde takes a slice one by one.
struct Bytes<'a>(&'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Bytes<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Self)
    }
}

impl Kind {
    fn encode(self) -> (u8, Vec<u8>) {
        match self {
            Self::Ping => (0, Vec::new()),
            Self::Ack => (1, Vec::new()),
            Self::PingRequest(node) => (2, node.as_bytes().to_vec()),
            Self::IndirectAck(node) => (3, node.as_bytes().to_vec()),
            Self::Gossip => (4, Vec::new()),
            Self::Digests(digests) => (5, digests.iter().flat_map(|digest| digest.to_be_bytes()).collect()),
            Self::Difference => (6, Vec::new()),
            Self::QuorumRecord => (7, Vec::new()),
        }
    }

    fn decode(kind: u8, body: &[u8]) -> Result<Self, FrameError> {
        let node = || body.first_chunk().map(|bytes| NodeId::from_bytes(*bytes));
        let kind = match kind {
            0 => Some(Self::Ping),
            1 => Some(Self::Ack),
            2 => node().map(Self::PingRequest),
            3 => node().map(Self::IndirectAck),
            4 => Some(Self::Gossip),
            5 => body.first_chunk::<{ GROUPS * 8 }>().map(|bytes| {
                let (digests, _) = bytes.as_chunks::<8>();
                Self::Digests(std::array::from_fn(|group| u64::from_be_bytes(digests[group])))
            }),
            6 => Some(Self::Difference),
            7 => Some(Self::QuorumRecord),
            _ => return Err(FrameError::Unknown),
        };
        kind.ok_or(FrameError::Malformed)
    }
}

/// A frame that is being written.
#[derive(Debug)]
pub(crate) struct Writer {
    frame: Vec<u8>,
    /// The offset of the number of claims.
    count_at: usize,
}

impl Writer {
    pub(crate) fn new(kind: Kind) -> Self {
        let (kind, body) = kind.encode();
        Self::with_body(kind, body)
    }

    pub(crate) fn with_record(record: &QuorumRecord) -> Self {
        Self::with_body(Kind::QuorumRecord.encode().0, record.encode())
    }

    fn with_body(kind: u8, body: Vec<u8>) -> Self {
        let mut frame = Vec::with_capacity(MAX_FRAME);
        frame.extend([VERSION, kind]);
        push_len(&mut frame, body.len());
        frame.extend(body);
        frame.push(0);
        Self { count_at: frame.len() - 1, frame }
    }

    /// Adds the claim about a member, if it fits.
    pub(crate) fn add(&mut self, member: &Member) -> bool {
        let text = ClaimText {
            incarnation: member.incarnation,
            standing: member.standing as u8,
            accusers: member.accusers.clone(),
            name: member.profile.name.as_str(),
            started_unix_ms: member.profile.started_unix_ms,
            details: Bytes(&member.profile.details),
        };
        let mut buffer = [0; MAX_FRAME];
        let confirmation = member.confirmation.map(|Confirmation { version, roster }| (version, roster));
        let Ok(text) = postcard::to_slice(&(text, confirmation), &mut buffer) else { return false };
        let id = member.id.as_bytes();
        let len = id.len() + text.len();
        // The length takes two bytes at most.
        if self.frame.len() + 2 + len + MAX_EPOCH_LEN > MAX_FRAME || self.frame[self.count_at] >= MAX_CLAIMS {
            return false;
        }
        push_len(&mut self.frame, len);
        self.frame.extend_from_slice(id);
        self.frame.extend_from_slice(text);
        self.frame[self.count_at] += 1;
        true
    }

    pub(crate) fn finish(mut self, epoch: u64) -> Vec<u8> {
        // An integer always serializes.
        let _ = postcard::to_extend(&epoch, &mut self.frame);
        self.frame
    }
}

/// A length as postcard has it: seven bits a byte, the lowest first. Frames are shorter than 2^14.
fn push_len(frame: &mut Vec<u8>, len: usize) {
    let [low, high] = [len & 0x7f, len >> 7].map(|part| u8::try_from(part).unwrap_or_default());
    if high == 0 { frame.push(low) } else { frame.extend([low | 0x80, high]) }
}

/// A frame that was read.
#[derive(Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: Kind,
    /// `None`: the sender is of a release without agreed quorum rules.
    pub(crate) epoch: Option<u64>,
    body: &'a [u8],
    claims: Vec<&'a [u8]>,
}

impl<'a> Frame<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, FrameError> {
        let (text, rest) =
            postcard::take_from_bytes::<FrameText<'_>>(bytes).map_err(|_| FrameError::Malformed)?;
        let epoch = postcard::take_from_bytes(rest).ok().map(|(epoch, _later)| epoch);
        Ok(Self { kind: Kind::decode(text.kind, text.body)?, epoch, body: text.body, claims: text.claims })
    }

    /// The record that a frame of [`Kind::QuorumRecord`] brings.
    pub(crate) fn record(&self) -> Option<QuorumRecord> {
        (self.kind == Kind::QuorumRecord).then(|| QuorumRecord::decode(self.body)).flatten()
    }

    /// The claims. Those that this version can't read are left out.
    pub(crate) fn claims(&self) -> impl Iterator<Item = ReadClaim<'a>> {
        self.claims.iter().take(usize::from(MAX_CLAIMS)).filter_map(|bytes| ReadClaim::read(bytes))
    }
}

/// A claim in a frame. Most are known already, so the rest is read only if it is needed.
pub(crate) struct ReadClaim<'a> {
    pub(crate) node: NodeId,
    pub(crate) standing: Standing,
    text: ClaimText<'a>,
    /// The fields that were appended.
    rest: &'a [u8],
}

impl<'a> ReadClaim<'a> {
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let (node, text) = bytes.split_first_chunk()?;
        let (text, rest) = postcard::take_from_bytes::<ClaimText<'_>>(text).ok()?;
        let standing = match text.standing {
            0 => Standing::Alive,
            1 => Standing::Suspect,
            2 => Standing::Dead,
            3 => Standing::Left,
            4 => Standing::Removed,
            _ => return None,
        };
        (text.details.0.len() <= MAX_DETAILS).then_some(Self {
            node: NodeId::from_bytes(*node),
            standing,
            text,
            rest,
        })
    }

    /// Whether the claim adds anything to the known record of the member.
    pub(crate) fn is_news(&self, known: &Member) -> bool {
        let (told, known_so) = ((self.text.incarnation, self.standing), (known.incarnation, known.standing));
        told > known_so || told == known_so && !self.text.accusers.is_subset(&known.accusers)
    }

    pub(crate) fn into_claim(self) -> Option<Claim> {
        let ClaimText { incarnation, accusers, name, started_unix_ms, details, .. } = self.text;
        let confirmation =
            postcard::take_from_bytes(self.rest).ok().and_then(|(told, _later): (Option<_>, _)| told);
        Some(Claim {
            confirmation: confirmation.map(|(version, roster)| Confirmation { version, roster }),
            node: self.node,
            incarnation,
            standing: self.standing,
            accusers: accusers.into_iter().take(CONFIRMATIONS + 1).collect(),
            profile: Profile { name: name.parse().ok()?, started_unix_ms, details: details.0.to_vec() },
        })
    }
}
