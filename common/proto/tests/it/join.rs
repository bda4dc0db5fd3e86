//! Signatures: each binds its content, has one purpose only, and has one form only.
#![allow(clippy::unwrap_used, reason = "tests")]

use ed25519_dalek::{Signer, SigningKey, Verifier};
use meetpoint_proto::certificate::{CertificateError, MAX_SKEW_S};
use meetpoint_proto::id::{NodeId, Nonce, PublicKey, ResumeToken, SecretId, Signature};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{
    CertificateText, Challenge, ClientMessage, FrameDigest, Hello, Profile, REVISION, ServerMessage,
    decode_client, decode_server,
};
use meetpoint_proto::{Certificate, ClusterSecret, JoinToken, MembershipCertificate, Revocation};

fn key(n: u8) -> SigningKey {
    SigningKey::from_bytes(&[n; 32])
}

fn hello() -> Hello {
    Hello {
        protocol: 1,
        cluster: "default".into(),
        name: "alice".into(),
        node_id: NodeId::from(&key(1)),
        nonce: Nonce::from_bytes([1; 32]),
        token: None,
        declared: None,
        node_addr: None,
        local_ip: "10.0.0.1".parse().unwrap(),
        expect: None,
        ephemeral: false,
        version: "1".into(),
        secrets: Vec::new(),
        resume: None,
        certificate: None,
        profile: Profile::default(),
        revision: REVISION,
        instance: None,
        renamable: false,
        pass: None,
        page: false,
        digest: FrameDigest::default(),
    }
}

fn challenge() -> Challenge {
    Challenge::new(Nonce::from_bytes([2; 32]), PublicKey::from(&key(9)), None)
}

fn transcript(hello: &Hello) -> Transcript {
    Transcript::new(hello, &challenge())
}

/// In both forms: with this software's revision, and with the one that had none.
#[test]
fn signature_binds_every_field_and_both_nonces_and_keys() {
    type Change = fn(&mut Hello);
    type Other = fn(&mut Challenge);
    let signer = PublicKey::from(&key(1));
    let token: JoinToken = "a-token-long-enough".parse().unwrap();
    assert_ne!(token.id(), "other-token-long-enough".parse::<JoinToken>().unwrap().id());
    let changes: &[Change] = &[
        |h| h.cluster = "other".into(),
        |h| h.name = "mallory".into(),
        |h| h.nonce = Nonce::from_bytes([7; 32]),
        |h| h.node_id = NodeId::from(&key(2)),
        |h| h.token = Some("a-token-long-enough".parse::<JoinToken>().unwrap().id()),
        |h| h.node_addr = Some("20.0.0.1:1".parse().unwrap()),
        |h| h.local_ip = "10.0.0.2".parse().unwrap(),
        |h| h.ephemeral = true,
        |h| h.version = "2".into(),
        |h| h.secrets = vec![SecretId::from_bytes([1; 10])],
        |h| h.resume = Some(ResumeToken::from_bytes([1; 32])),
        |h| h.certificate = Some(Box::new(member().sign(&key(9)))),
        |h| h.profile.rack = Some("r1".into()),
    ];
    let others: &[Other] = &[
        |c| c.nonce = Nonce::from_bytes([3; 32]),
        |c| c.cluster_key = PublicKey::from(&key(8)),
        |c| c.server_key = Some(PublicKey::from(&key(7))),
    ];
    for revision in [0, REVISION] {
        let challenge = Challenge { revision, ..challenge() };
        let original = Transcript::new(&hello(), &challenge).sign(Domain::Node, &key(1));
        let holds = |hello: &Hello, challenge: &Challenge| {
            Transcript::new(hello, challenge).verify(Domain::Node, &signer, &original)
        };
        assert!(holds(&hello(), &challenge));
        for change in changes {
            let mut changed = hello();
            change(&mut changed);
            assert!(!holds(&changed, &challenge), "{changed:?}");
        }
        for change in others {
            let mut changed = challenge.clone();
            change(&mut changed);
            assert!(!holds(&hello(), &changed), "{changed:?}");
        }
        let other_form = Challenge { revision: REVISION - revision, ..challenge };
        assert!(!holds(&hello(), &other_form), "one form does not stand for the other");
    }
}

/// The frames that software without a revision sent, and the signatures that it made over both.
const OLD_HELLO: &str = r#"{"type":"hello","protocol":1,"cluster":"default","name":"alice","node_id":"rkeohxlubhyzl7ks3mwtzos5olfgocn7dwkbeg7toseadnapn5oa","nonce":"aucqkbifaucqkbifaucqkbifaucqkbifaucqkbifaucqkbifaucq","token":"qisbzyjxjnsk4hip","declared":null,"node_addr":null,"local_ip":"192.168.1.5","expect":null,"ephemeral":true,"version":"0.1.0","secrets":["ahy6oot7scifhbsn"]}"#;
const OLD_CHALLENGE: &str = r#"{"type":"challenge","nonce":"aydambqgaydambqgaydambqgaydambqgaydambqgaydambqgayda","cluster_key":"5jfgyy7ctrjavpxvkb5rglwf7gkuo5vox27hxescd3vgsfcg2iwa"}"#;
const OLD_NODE_SIGNATURE: &str =
    "pczphhoarbf3eeituyxda4msqfg4znjcoto4rgvmt5gdoq5bqm5grf5zbmr23w7w4zm7u37m4f2xgxdfyz57olw6oqshtxayi4n5wdi";
const OLD_WELCOME_SIGNATURE: &str =
    "xpxjsceyea3trrrh4msugu6dhltitj5vjslq6lvgdgkc4dtybpqln5kiypxg4ns5ycgohxengqbcgnv7yyhdbugdnat2zfjf5wglkaq";

fn decoded(hello: &str, challenge: &str) -> (Hello, Challenge) {
    match (decode_client(hello), decode_server(challenge)) {
        (Ok(ClientMessage::Hello(hello)), Ok(ServerMessage::Challenge(challenge))) => (*hello, challenge),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_side_without_a_revision_is_understood() {
    let (old_hello, old_challenge) = decoded(OLD_HELLO, OLD_CHALLENGE);
    let new_hello = Hello { revision: REVISION, digest: FrameDigest::default(), ..old_hello.clone() };
    let new_challenge = Challenge::new(old_challenge.nonce, old_challenge.cluster_key, None);
    for (hello, challenge) in
        [(&old_hello, &new_challenge), (&new_hello, &old_challenge), (&old_hello, &old_challenge)]
    {
        let transcript = Transcript::new(hello, challenge);
        assert_eq!(transcript.sign(Domain::Node, &key(1)).to_string(), OLD_NODE_SIGNATURE);
        assert_eq!(transcript.sign(Domain::Welcome, &key(7)).to_string(), OLD_WELCOME_SIGNATURE);
    }
}

/// Members that the receiver does not know are signed too, and so is the text in which all of them were written.
#[test]
fn signature_binds_unknown_members() {
    let later = |text: &str, member: &str| format!("{} ,{member}}}", text.strip_suffix('}').unwrap());
    let hello = later(OLD_HELLO, r#""revision":2,"later":{"x":[1, 2]}"#);
    let challenge = later(OLD_CHALLENGE, r#""revision":3,"later":"y""#);
    let sign = |hello: &str, challenge: &str| {
        let (hello, challenge) = decoded(hello, challenge);
        Transcript::new(&hello, &challenge).sign(Domain::Node, &key(1))
    };
    let original = sign(&hello, &challenge);
    assert_ne!(sign(&hello.replace("[1, 2]", "[1, 3]"), &challenge), original);
    assert_ne!(sign(&hello, &challenge.replace(r#""y""#, r#""z""#)), original);
    assert_ne!(sign(&hello.replace(" ,", ","), &challenge), original);
}

#[test]
fn a_signature_stands_for_one_domain() {
    let transcript = transcript(&hello());
    for made in [Domain::Node, Domain::Admission, Domain::Welcome] {
        let signature = transcript.sign(made, &key(1));
        for used in [Domain::Node, Domain::Admission, Domain::Welcome] {
            let good = transcript.verify(used, &PublicKey::from(&key(1)), &signature);
            assert_eq!(good, made == used, "{made:?} as {used:?}");
        }
    }
}

/// The group order, little endian.
const ORDER: [u8; 32] = [
    0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
];

#[test]
fn a_malleated_signature_is_refused() {
    let transcript = transcript(&hello());
    let mut bytes = *transcript.sign(Domain::Node, &key(1)).as_bytes();
    let mut carry = 0;
    for (byte, order) in bytes[32..].iter_mut().zip(ORDER) {
        let sum = u16::from(*byte) + u16::from(order) + carry;
        *byte = sum.to_le_bytes()[0];
        carry = sum >> 8;
    }
    assert!(!transcript.verify(Domain::Node, &PublicKey::from(&key(1)), &Signature::from_bytes(bytes)));
}

#[test]
fn a_small_order_key_signs_nothing() {
    // Under the identity as key, R = identity and S = 0 "sign" every message: plain Ed25519
    // verification takes it, so that anybody could claim that key.
    let mut identity = [0; 32];
    identity[0] = 1;
    let mut forged = [0; 64];
    forged[0] = 1;
    let lax = ed25519_dalek::VerifyingKey::from_bytes(&identity).unwrap();
    assert!(lax.verify(b"anything", &ed25519_dalek::Signature::from_bytes(&forged)).is_ok());
    let transcript = transcript(&hello());
    let verdict =
        transcript.verify(Domain::Node, &PublicKey::from_bytes(identity), &Signature::from_bytes(forged));
    assert!(!verdict);
}

#[test]
fn a_mac_binds_the_join_and_the_secret() {
    let cluster = "default".parse().unwrap();
    let [secret, other] = [1, 2].map(|n| ClusterSecret::from_bytes([n; 32]).key(&cluster));
    let mac = transcript(&hello()).mac(&secret);
    assert!(transcript(&hello()).verify_mac(&secret, &mac));
    assert!(!transcript(&hello()).verify_mac(&other, &mac));
    let changed = Hello { name: "mallory".into(), ..hello() };
    assert!(!transcript(&changed).verify_mac(&secret, &mac));
    let elsewhere = "other".parse().unwrap();
    assert!(!transcript(&hello()).verify_mac(&ClusterSecret::from_bytes([1; 32]).key(&elsewhere), &mac));
}

fn member() -> Certificate {
    Certificate {
        cluster: "default".parse().unwrap(),
        node: NodeId::from(&key(1)),
        name: "alice".parse().unwrap(),
        not_before_unix_s: 0,
        not_after_unix_s: 100,
        capabilities: vec!["gateway".parse().unwrap()],
    }
}

#[test]
fn a_skewed_clock_is_told_by_how_much() {
    let begins = Certificate { not_before_unix_s: 10_000, not_after_unix_s: 20_000, ..member() };
    let (text, cluster) = (begins.sign(&key(9)), PublicKey::from(&key(9)));
    let early = 10_000 - MAX_SKEW_S;
    assert_eq!(Certificate::verify(&text, &cluster, early), Ok(begins));
    let not_yet = CertificateError::NotYetValid { ahead_s: MAX_SKEW_S + 1 };
    assert_eq!(Certificate::verify(&text, &cluster, early - 1), Err(not_yet));
    let expired = Certificate::verify(&text, &cluster, 23_600).unwrap_err();
    assert_eq!(expired, CertificateError::Expired { ago_s: 3_600 });
    assert!(expired.to_string().contains("3600 s ago"));
}

#[test]
fn revocation_is_bound_to_its_cluster_and_node() {
    let (name, cluster) = ("default".parse().unwrap(), PublicKey::from(&key(9)));
    let revocation = Revocation { node: NodeId::from(&key(1)), until_unix_s: 100 };
    let text = revocation.sign(&name, &key(9));
    assert_eq!(Revocation::verify(&text, &name, &cluster), Some(revocation));
    assert_eq!(Revocation::verify(&text, &"other".parse().unwrap(), &cluster), None);
    assert_eq!(Revocation::verify(&text, &name, &PublicKey::from(&key(8))), None);
    let mut changed = text.clone();
    changed.until_unix_s += 1;
    assert_eq!(Revocation::verify(&changed, &name, &cluster), None);
    changed = text;
    changed.id = NodeId::from(&key(2));
    assert_eq!(Revocation::verify(&changed, &name, &cluster), None);
}

#[test]
fn a_membership_travels_as_one_line() {
    let membership =
        MembershipCertificate { cluster_key: PublicKey::from(&key(9)), certificate: member().sign(&key(9)) };
    let text = membership.to_string();
    assert_eq!(text.lines().count(), 1);
    assert_eq!(text.parse(), Ok(membership));
    for bad in ["", "x {}", "x", &text[1..]] {
        assert!(bad.parse::<MembershipCertificate>().is_err(), "{bad}");
    }
}

#[test]
fn certificates_bind_their_fields_and_end() {
    type Change = fn(&mut CertificateText);
    let certificate = member();
    let text = certificate.sign(&key(9));
    let cluster = PublicKey::from(&key(9));
    assert_eq!(Certificate::verify(&text, &cluster, 99), Ok(certificate));
    assert_eq!(Certificate::verify(&text, &cluster, 100), Err(CertificateError::Expired { ago_s: 0 }));
    let stranger = PublicKey::from(&key(8));
    assert_eq!(Certificate::verify(&text, &stranger, 0), Err(CertificateError::BadSignature));
    let cases: &[(Change, CertificateError)] = &[
        (|c| c.name = "mallory".into(), CertificateError::BadSignature),
        (|c| c.cluster = "other".into(), CertificateError::BadSignature),
        (|c| c.node_id = NodeId::from(&key(2)), CertificateError::BadSignature),
        (|c| c.not_after_unix_s = 1_000, CertificateError::BadSignature),
        (|c| c.not_before_unix_s = 1, CertificateError::BadSignature),
        (|c| c.capabilities = Vec::new(), CertificateError::BadSignature),
        (|c| c.capabilities.push("relay".into()), CertificateError::BadSignature),
        (|c| c.capabilities = vec!["a b".into()], CertificateError::BadField("capabilities")),
        (|c| c.capabilities = vec!["a".into(); 17], CertificateError::BadField("capabilities")),
        (|c| c.name = "<b>".into(), CertificateError::BadField("name")),
        (|c| c.cluster = String::new(), CertificateError::BadField("cluster")),
    ];
    for (change, expect) in cases {
        let mut changed = text.clone();
        change(&mut changed);
        assert_eq!(Certificate::verify(&changed, &cluster, 0).as_ref(), Err(expect), "{changed:?}");
    }
    // A signature of the same key for another purpose is no certificate.
    let mut reused = text;
    reused.signature = Signature::from_bytes(key(9).sign(b"something else").to_bytes());
    assert_eq!(Certificate::verify(&reused, &cluster, 0), Err(CertificateError::BadSignature));
}
