//! `spec/vectors.md` has the values that another implementation has to produce too. Each message is put together here from the
//! words of `docs/reference/protocol*.md` and not by the library, which then has to make or take the same: so page, test and library agree,
//! and no change of the wire goes unnoticed.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::fmt::{Display, Write};
use std::path::Path;

use data_encoding::HEXLOWER;
use ed25519_dalek::{Signer, SigningKey};
use hmac::{Hmac, KeyInit, Mac as _};
use meetpoint_proto::id::{Fingerprint, Mac, TicketId};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::meet::{AgreementSecret, Half};
use meetpoint_proto::secret::channel::{ChannelBinding, Side};
use meetpoint_proto::vouch::SeedProof;
use meetpoint_proto::wire::{Challenge, FrameDigest, Hello, Profile};
use meetpoint_proto::{
    Certificate, ClusterSecret, JoinToken, NodeId, Nonce, PublicKey, Revocation, Signature,
};
use sha2::{Digest, Sha256};

/// Refreshes the document instead of comparing it.
const UPDATE: &str = "MEETPOINT_UPDATE";

const INTRODUCTION: &str = "# Test vectors

Use these vectors to check an independent implementation of the [protocol](README.md). Ed25519
signatures are deterministic, so your implementation must produce exactly the same values.

Each secret input consists of one repeated byte. For example, `01 x 32` means 32 bytes with the
value `0x01`. Binary values are encoded in base32 unless they are marked as hex.

This page is generated, and a test checks that it is up to date. To regenerate it, run
`MEETPOINT_UPDATE=1 cargo test -p meetpoint-proto --test it vectors`.
";

/// A page of names and values.
struct Page(String);

impl Page {
    fn section(&mut self, title: &str, lines: &[(&str, &dyn Display)]) {
        let _ = write!(self.0, "\n## {title}\n\n```text\n");
        for (name, value) in lines {
            let _ = writeln!(self.0, "{name} = {value}");
        }
        self.0.push_str("```\n");
    }
}

fn key(byte: u8) -> SigningKey {
    SigningKey::from_bytes(&[byte; 32])
}

fn joined(fields: &[&[u8]]) -> Vec<u8> {
    let field = |bytes: &&[u8]| [&(bytes.len() as u64).to_be_bytes()[..], bytes].concat();
    fields.iter().flat_map(field).collect()
}

fn signed(key: &SigningKey, message: &[u8]) -> Signature {
    Signature::from_bytes(key.sign(message).to_bytes())
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

fn rights(page: &mut Page) {
    let token = token();
    page.section(
        "Join token",
        &[
            ("secret", &"02 x 16"),
            ("fingerprint", &"03 x 32"),
            ("text", &token.reveal()),
            ("id", &token.id()),
            ("public key", &token.public_key()),
        ],
    );
    let (secret, cluster) = (ClusterSecret::from_bytes([4; 32]), "default".parse().unwrap());
    page.section(
        "Cluster secret",
        &[
            ("secret", &"04 x 32"),
            ("cluster", &cluster),
            ("text", &secret.reveal()),
            ("id", &secret.id(&cluster)),
            ("key (hex)", &HEXLOWER.encode(secret.key(&cluster).as_bytes())),
        ],
    );
}

/// The proofs of a secret over a TLS channel.
fn channel(page: &mut Page) {
    let key = ClusterSecret::from_bytes([4; 32]).key(&"default".parse().unwrap());
    let binding = ChannelBinding::from_bytes([12; 32]);
    let by = |side, label: &str| {
        let mut hmac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).unwrap();
        hmac.update(&joined(&[label.as_bytes(), &[12; 32]]));
        let proof = Mac::from_bytes(hmac.finalize().into_bytes().into());
        assert_eq!(binding.prove(side, &key), proof, "{label}");
        proof
    };
    let (node, server) =
        (by(Side::Node, "meetpoint/v1/channel/node"), by(Side::Server, "meetpoint/v1/channel/server"));
    page.section(
        "Authenticating a server with the cluster secret",
        &[
            ("secret", &"04 x 32"),
            ("cluster", &"default"),
            ("TLS exported keying material", &"0c x 32"),
            ("node header", &node),
            ("server header", &server),
            (
                "secret derived from the passphrase `correct horse`",
                &ClusterSecret::from_phrase("correct horse").reveal(),
            ),
        ],
    );
}

fn token() -> JoinToken {
    JoinToken::mint([2; 16], Fingerprint::from_bytes([3; 32]))
}

fn hello(revision: u16) -> Hello {
    let (secret, cluster) = (ClusterSecret::from_bytes([4; 32]), "default".parse().unwrap());
    Hello {
        protocol: 1,
        cluster: "default".to_owned(),
        name: "alice".to_owned(),
        node_id: NodeId::from(&key(1)),
        nonce: Nonce::from_bytes([5; 32]),
        token: Some(token().id()),
        declared: None,
        node_addr: None,
        local_ip: "192.168.1.5".parse().unwrap(),
        expect: None,
        ephemeral: true,
        version: "0.1.0".to_owned(),
        secrets: vec![secret.id(&cluster)],
        resume: None,
        certificate: None,
        profile: Profile::default(),
        revision,
        instance: None,
        renamable: false,
        pass: None,
        page: false,
        digest: FrameDigest::default(),
    }
}

/// The members of that hello which revision 0 has.
fn members(hello: &Hello) -> String {
    format!(
        r#""protocol":1,"cluster":"default","name":"alice","node_id":"{}","nonce":"{}","token":"{}","declared":null,"node_addr":null,"local_ip":"192.168.1.5","expect":null,"ephemeral":true,"version":"0.1.0","secrets":["{}"]"#,
        hello.node_id,
        hello.nonce,
        token().id(),
        hello.secrets[0],
    )
}

/// Signs for each domain by hand, and wants the same of the library.
fn signatures(transcript: &Transcript, prefix: &str, fields: &[&[u8]]) -> (Vec<u8>, [Signature; 3], String) {
    let message = |word: &str| joined(&[&[format!("{prefix}{word}").as_bytes()], fields].concat());
    let by = |domain, word: &str, key: &SigningKey| {
        let signature = signed(key, &message(word));
        assert_eq!(transcript.sign(domain, key), signature, "{word}");
        signature
    };
    let signatures = [
        by(Domain::Node, "node", &key(1)),
        by(Domain::Admission, "admission", &token().signing_key()),
        by(Domain::Welcome, "welcome", &key(7)),
    ];
    let secret = ClusterSecret::from_bytes([4; 32]).key(&"default".parse().unwrap());
    (message("node"), signatures, transcript.mac(&secret).to_string())
}

fn join(page: &mut Page) {
    let (hello, cluster_key) = (hello(1), PublicKey::from(&key(7)));
    let challenge =
        Challenge { revision: 1, ..Challenge::new(Nonce::from_bytes([6; 32]), cluster_key, None) };
    let frames = [
        format!(r#"{{"type":"hello",{},"revision":1}}"#, members(&hello)),
        format!(
            r#"{{"type":"challenge","nonce":"{}","cluster_key":"{cluster_key}","revision":1}}"#,
            challenge.nonce
        ),
    ];
    let digests = frames.each_ref().map(Sha256::digest);
    let transcript = Transcript::new(&hello, &challenge);
    let fields = [&digests[0][..], &digests[1][..]];
    let (node, [by_node, by_token, by_cluster], mac) =
        signatures(&transcript, "meetpoint/v1/join/frames/", &fields);
    page.section(
        "Join handshake",
        &[
            ("node private key", &"01 x 32"),
            ("cluster private key", &"07 x 32"),
            ("hello nonce", &"05 x 32"),
            ("challenge nonce", &"06 x 32"),
            ("hello", &frames[0]),
            ("hello SHA-256 (hex)", &HEXLOWER.encode(&digests[0])),
            ("challenge", &frames[1]),
            ("challenge SHA-256 (hex)", &HEXLOWER.encode(&digests[1])),
            ("message signed by the node (hex)", &HEXLOWER.encode(&node)),
            ("node signature", &by_node),
            ("token signature", &by_token),
            ("cluster secret MAC", &mac),
            ("welcome signature", &by_cluster),
        ],
    );
}

fn first_join(page: &mut Page) {
    let (hello, cluster_key) = (hello(0), PublicKey::from(&key(7)));
    let challenge = Challenge::new(Nonce::from_bytes([6; 32]), cluster_key, None);
    let json = format!("{{{}}}", members(&hello));
    let fields = [
        hello.node_id.as_bytes(),
        cluster_key.as_bytes(),
        hello.nonce.as_bytes(),
        challenge.nonce.as_bytes(),
        json.as_bytes(),
    ];
    let transcript = Transcript::new(&hello, &challenge);
    let (node, [by_node, by_token, by_cluster], mac) = signatures(&transcript, "meetpoint/v1/join/", &fields);
    page.section(
        "Join handshake when either side uses revision 0",
        &[
            ("node id", &hello.node_id),
            ("cluster public key", &cluster_key),
            ("hello as JSON", &json),
            ("length of the message signed by the node", &node.len()),
            ("SHA-256 of that message (hex)", &sha256(&node)),
            ("node signature", &by_node),
            ("token signature", &by_token),
            ("cluster secret MAC", &mac),
            ("welcome signature", &by_cluster),
        ],
    );
}

fn memberships(page: &mut Page) {
    let (cluster_key, node) = (key(7), NodeId::from(&key(1)));
    let certificate = Certificate {
        cluster: "default".parse().unwrap(),
        node,
        name: "alice".parse().unwrap(),
        not_before_unix_s: 1_800_000_000,
        not_after_unix_s: 1_800_086_400,
        capabilities: vec!["print".parse().unwrap()],
    };
    let (from, to) = (1_800_000_000_u64.to_be_bytes(), 1_800_086_400_u64.to_be_bytes());
    let words: [&[u8]; 7] =
        [b"meetpoint/v1/membership", b"default", node.as_bytes(), b"alice", &from, &to, b"print"];
    let signature = signed(&cluster_key, &joined(&words));
    assert_eq!(certificate.sign(&cluster_key).signature, signature);
    page.section(
        "Membership certificate",
        &[
            ("cluster, name, capability", &"default, alice, print"),
            ("not before, not after", &"1800000000, 1800086400"),
            ("signature", &signature),
        ],
    );
    let words: [&[u8]; 4] = [b"meetpoint/v1/revocation", b"default", node.as_bytes(), &to];
    let signature = signed(&cluster_key, &joined(&words));
    let revocation = Revocation { node, until_unix_s: 1_800_086_400 };
    assert_eq!(revocation.sign(&certificate.cluster, &cluster_key).signature, signature);
    page.section("Revocation of that certificate", &[("until", &1_800_086_400), ("signature", &signature)]);
}

fn halves(page: &mut Page) {
    let (cluster, ticket) = ("default".parse().unwrap(), TicketId::from_bytes([8; 16]));
    let introducer = NodeId::from(&key(13));
    let secrets = [AgreementSecret::from_random([9; 32]), AgreementSecret::from_random([10; 32])];
    let ends = [key(1), key(11)];
    let half = |own: usize, asks: bool, place: &str| {
        let (from, to) = (NodeId::from(&ends[own]), NodeId::from(&ends[1 - own]));
        let (agreement, until) = (secrets[own].key(), 1_800_000_010_000_u64.to_be_bytes());
        let unsigned = Half {
            ticket,
            introducer,
            from,
            to,
            asks,
            key: agreement,
            candidates: vec![place.parse().unwrap()],
            not_after_unix_ms: u64::from_be_bytes(until),
            signature: Signature::from_bytes([0; 64]),
        };
        let words: [&[u8]; 9] = [
            b"meetpoint/v1/half",
            b"default",
            ticket.as_bytes(),
            introducer.as_bytes(),
            from.as_bytes(),
            to.as_bytes(),
            &[u8::from(asks)],
            agreement.as_bytes(),
            &until,
        ];
        let message = [joined(&words), joined(&[place.as_bytes()])].concat();
        let half = unsigned.signed(&cluster, &ends[own]);
        assert_eq!(half.signature, signed(&ends[own], &message));
        half
    };
    let (alice, bob) = (half(0, true, "198.51.100.7:40123"), half(1, false, "[2001:db8::7]:40124"));
    let (to_bob, to_alice) = secrets[0].agree(&alice, &bob).unwrap();
    assert_eq!(secrets[1].agree(&bob, &alice).unwrap(), (to_alice, to_bob));
    page.section(
        "Ticket halves",
        &[
            ("ticket", &"08 x 16"),
            ("introducer private key", &"0d x 32"),
            ("not after (ms)", &1_800_000_010_000_u64),
            ("alice's private key, X25519 secret", &"01 x 32, 09 x 32"),
            ("alice's half", &"asks: true, candidate: 198.51.100.7:40123"),
            ("alice's X25519 public key", &alice.key),
            ("alice's signature", &alice.signature),
            ("bob's private key, X25519 secret", &"0b x 32, 0a x 32"),
            ("bob's half", &"asks: false, candidate: [2001:db8::7]:40124"),
            ("bob's X25519 public key", &bob.key),
            ("bob's signature", &bob.signature),
            ("key for alice's connectivity checks", &to_bob),
            ("key for bob's connectivity checks", &to_alice),
        ],
    );
}

fn seed(page: &mut Page) {
    let (seed, nonce, at) = (key(14), Nonce::from_bytes([5; 32]), "203.0.113.10:8080");
    let public = PublicKey::from(&seed);
    let words: [&[u8]; 4] = [b"meetpoint/v1/seed/proof", public.as_bytes(), nonce.as_bytes(), at.as_bytes()];
    let proof = SeedProof::sign(&seed, &nonce, at);
    assert_eq!(proof.signature, signed(&seed, &joined(&words)));
    page.section(
        "Seed proof",
        &[
            ("seed private key", &"0e x 32"),
            ("seed public key", &public),
            ("nonce", &"05 x 32"),
            ("at", &at),
            ("signature", &proof.signature),
        ],
    );
}

fn page() -> String {
    let mut page = Page(INTRODUCTION.to_owned());
    for part in [rights, channel, join, first_join, memberships, halves, seed] {
        part(&mut page);
    }
    page.0
}

#[test]
fn the_vectors_hold() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../spec/vectors.md");
    if std::env::var_os(UPDATE).is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page(),
        "the wire format no longer matches spec/vectors.md, which breaks compatibility; if the \
         change is intentional, run this test with {UPDATE}=1"
    );
}
