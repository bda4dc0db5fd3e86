//! Tests that registering seeds can't be used as a port scanner. Only the tests' own listeners are ever contacted: whether another
//! address may be probed is decided before anything is sent, and is tested without sending.

use ed25519_dalek::SigningKey;
use meetpoint_proto::{SeedOrigin, SeedStatus};
use tokio::net::TcpListener;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

/// A listener that never answers.
async fn silent_service(ip: &str) -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((ip, 0)).await.unwrap();
    let addr = listener.local_addr().unwrap();
    (listener, addr)
}

/// Whether anybody has connected.
async fn was_reached(listener: &TcpListener) -> bool {
    let now = Duration::from_millis(1);
    tokio::time::timeout(now, listener.accept()).await.is_ok()
}

struct Scan {
    cooldown: Arc<Mutex<ProbeCooldown>>,
    network: (ClusterNetwork, EffectiveNetwork),
    approved: bool,
    registered_from: Option<IpAddr>,
    probe_timeout: Duration,
}

impl Scan {
    /// A scan in a cluster that allows probing all addresses of this machine.
    fn new() -> Self {
        Self {
            cooldown: Arc::new(Mutex::new(ProbeCooldown::new(MINUTE))),
            network: (ClusterNetwork::Dynamic, EffectiveNetwork::Private),
            approved: true,
            registered_from: None,
            probe_timeout: Duration::from_millis(200),
        }
    }

    fn attempt(&self, at: SocketAddr) -> Attempt {
        let seed_identity = SeedIdentity {
            key: SigningKey::from_bytes(&[1; 32]),
            http: "127.0.0.9:8080".parse().unwrap(),
            addresses: crate::net::addresses::AddressWatch::fixed(None),
            own_addrs: vec![],
            proxied: None,
        };
        let row = SeedRow {
            addr: format!("s@{at}").parse().unwrap(),
            is_public: false,
            created_ms: 0,
            origin: SeedOrigin::Operator,
            approved: self.approved,
            declared: None,
            public_key: None,
            status: SeedStatus::Unverified,
            reason: None,
            verified_ms: None,
            registered_from: self.registered_from,
            issued_ms: None,
            placement: Default::default(),
            is_draining: false,
            relay: false,
        };
        let (network, probe_timeout, cooldown) =
            (self.network, self.probe_timeout, Arc::clone(&self.cooldown));
        Attempt {
            row,
            cluster_key: seed_identity.public_key(),
            network,
            number: 0,
            probe_timeout,
            seed_identity: Arc::new(seed_identity),
            cooldown,
        }
    }

    /// Whether this address would be asked; if not, why. Nothing is sent.
    fn chooses(&self, ip: &str) -> Result<IpAddr, Code> {
        let ip: IpAddr = ip.parse().unwrap();
        self.attempt(SocketAddr::new(ip, 80)).select_ip(&[ip]).map_err(|refused| code(&refused).unwrap())
    }
}

fn code(checked: &Checked) -> Option<Code> {
    match checked {
        Checked::Failed { code, .. } | Checked::NotAsked(code) | Checked::Refused(code) => Some(*code),
        Checked::Proven { .. } | Checked::Arrived => None,
    }
}

#[tokio::test]
async fn one_host_is_probed_once_a_minute() {
    let scan = Scan::new();
    let mut reached = 0;
    for _ in 0..4 {
        let (listener, at) = silent_service("127.0.0.1").await;
        scan.attempt(at).run().await;
        reached += usize::from(was_reached(&listener).await);
    }
    assert_eq!(reached, 1);
}

#[test]
fn only_addresses_that_fit_the_cluster_are_probed() {
    use ClusterNetwork::{Dynamic, Private};
    let special = Err(Code::SeedAddressRefused);
    let check = |network, ip: &str, expect: Result<(), Code>| {
        let scan = Scan { network, ..Scan::new() };
        assert_eq!(scan.chooses(ip).map(drop), expect, "{network:?} {ip}");
    };
    let public = (Dynamic, EffectiveNetwork::Public);
    for ip in ["127.0.0.1", "::ffff:127.0.0.1", "0.0.0.0", "64:ff9b::7f00:1", "10.0.0.1", "169.254.0.1"] {
        check(public, ip, special);
    }
    check(public, "20.0.0.1", Ok(()));
    check((Dynamic, EffectiveNetwork::Private), "10.0.0.1", Ok(()));
    check((Private, EffectiveNetwork::Private), "127.0.0.1", Ok(()));
    check((Private, EffectiveNetwork::Private), "20.0.0.1", Err(Code::PublicSeedInPrivateCluster));
}

#[test]
fn unapproved_seed_is_probed_only_at_its_source_address() {
    let check = |from: Option<&str>, approved, expect: Result<(), Code>| {
        let registered_from = from.map(|ip| ip.parse().unwrap());
        let scan = Scan { registered_from, approved, ..Scan::new() };
        assert_eq!(scan.chooses("127.0.0.2").map(drop), expect, "{from:?} {approved}");
    };
    check(Some("127.0.0.1"), false, Err(Code::SeedNotApproved));
    check(None, false, Err(Code::SeedNotApproved));
    check(Some("::ffff:127.0.0.2"), false, Ok(()));
    check(Some("127.0.0.1"), true, Ok(()));
}

#[tokio::test]
async fn a_closed_port_looks_like_a_silent_one() {
    for is_open in [false, true] {
        let (listener, at) = silent_service("127.0.0.1").await;
        let _open = is_open.then_some(listener);
        let scan = Scan { probe_timeout: Duration::from_secs(2), ..Scan::new() };
        let started = Instant::now();
        let Outcome::Checked(checked) = scan.attempt(at).run().await else { panic!("it was not asked") };
        assert_eq!(code(&checked), Some(Code::SeedUnreachable));
        assert!(started.elapsed() >= scan.probe_timeout, "open: {is_open}");
    }
}
