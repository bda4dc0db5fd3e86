//! A fake PCP and NAT-PMP router for tests, listening on the loopback interface.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};

use super::*;

const LEASE: Duration = Duration::from_secs(600);

/// The router's reaction to a PCP request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::portmap) enum Pcp {
    Known,
    /// The router answers that it knows NAT-PMP only.
    Refused,
    Silent,
}

#[derive(Debug)]
pub(in crate::portmap) struct State {
    pcp: Pcp,
    /// The external port and the lifetime, by the node's port.
    pub(in crate::portmap) mappings: BTreeMap<u16, (u16, u32)>,
    epoch_s: u32,
}

/// A model router. Its address on the internet is 20.0.0.1, and it maps each port to the next number.
#[derive(Debug, Clone)]
pub(in crate::portmap) struct Model {
    socket: Arc<UdpSocket>,
    state: Arc<Mutex<State>>,
}

impl Model {
    pub(in crate::portmap) async fn start(pcp: Pcp) -> Self {
        let state = State { pcp, mappings: BTreeMap::new(), epoch_s: 1_000 };
        let model = Self {
            socket: Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap()),
            state: Arc::new(Mutex::new(state)),
        };
        let serving = model.clone();
        tokio::spawn(async move {
            let mut buffer = [0; MAX_LEN];
            while let Ok((len, from)) = serving.socket.recv_from(&mut buffer).await {
                let answer = serving.state().answer(&buffer[..len]);
                if let Some(answer) = answer {
                    serving.socket.send_to(&answer, from).await.unwrap();
                }
            }
        });
        model
    }

    pub(in crate::portmap) fn ports(&self) -> Ports {
        Ports { router: self.socket.local_addr().unwrap(), host: 0 }
    }

    pub(in crate::portmap) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Loses all mappings, and says so to the holder of this lease.
    pub(in crate::portmap) async fn restart(&self, host: SocketAddr) {
        {
            let mut state = self.state();
            state.mappings.clear();
            state.epoch_s = 0;
        }
        self.socket.send_to(&[0, 128, 0, 0, 0, 0, 0, 0, 20, 0, 0, 1], host).await.unwrap();
    }
}

impl State {
    fn answer(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        let number = |at: usize| u16::from_be_bytes([request[at], request[at + 1]]);
        let (epoch, external) = (self.epoch_s.to_be_bytes(), [20, 0, 0, 1]);
        match (request, self.pcp) {
            ([2, opcode, ..], Pcp::Known) => {
                let mut answer = request.to_vec();
                (answer[1], answer[3]) = (opcode | 0x80, 0);
                answer[8..12].copy_from_slice(&epoch);
                answer[12..24].fill(0);
                if *opcode == MAP {
                    let lifetime_s = u32::from_be_bytes(*request[4..].first_chunk().unwrap());
                    answer[42..44].copy_from_slice(&self.map(number(40), lifetime_s).to_be_bytes());
                    answer[44..].copy_from_slice(&Ipv4Addr::from(external).to_ipv6_mapped().octets());
                }
                Some(answer)
            }
            ([2, opcode, ..], Pcp::Refused) => Some([&[0, opcode | 0x80, 0, 1][..], &epoch].concat()),
            ([2, ..], Pcp::Silent) => None,
            ([0, 0], _) => Some([&[0, 128, 0, 0][..], &epoch, &external].concat()),
            ([0, 1, ..], _) => {
                let lifetime = &request[8..12];
                let port = self.map(number(4), u32::from_be_bytes(*lifetime.first_chunk().unwrap()));
                Some([&[0, 129, 0, 0][..], &epoch, &request[4..6], &port.to_be_bytes(), lifetime].concat())
            }
            _ => panic!("{request:?}"),
        }
    }

    fn map(&mut self, port: u16, lifetime_s: u32) -> u16 {
        if lifetime_s == 0 {
            self.mappings.remove(&port);
            return 0;
        }
        self.mappings.insert(port, (port + 1, lifetime_s));
        port + 1
    }
}

impl Lease {
    /// Where routers announce to this lease that they have restarted.
    pub(in crate::portmap) fn host(&self) -> SocketAddr {
        let port = self.announcements.as_ref().unwrap().local_addr().unwrap().port();
        SocketAddr::from((Ipv4Addr::LOCALHOST, port))
    }
}

#[tokio::test]
async fn ports_are_mapped_by_the_newest_protocol() {
    for (pcp, expect) in
        [(Pcp::Known, Protocol::Pcp), (Pcp::Refused, Protocol::NatPmp), (Pcp::Silent, Protocol::NatPmp)]
    {
        let router = Model::start(pcp).await;
        let mut lease = Lease::ask(&Arc::default(), router.ports(), 4_000, LEASE).await.unwrap();
        assert_eq!(
            (lease.protocol, lease.addr(), lease.lifetime()),
            (expect, "20.0.0.1:4001".parse().unwrap(), LEASE)
        );
        assert_eq!(router.state().mappings, BTreeMap::from([(4_000, (4_001, 600))]), "{pcp:?}");
        router.state().mappings.clear();
        lease.renew().await.unwrap();
        assert_eq!(router.state().mappings, BTreeMap::from([(4_000, (4_001, 600))]), "{pcp:?}");
        lease.remove().await.unwrap();
        assert!(router.state().mappings.is_empty(), "{pcp:?}");
    }
}
