//! A minimal DNS server on the loopback interface, for testing code that performs lookups.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test helpers may panic")]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::proto::op::{Message, OpCode};
use hickory_resolver::proto::rr::rdata::{A, CNAME, SRV};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use parking_lot::Mutex;
use tokio::net::UdpSocket;

use crate::Resolver;

/// An SRV record: priority, weight, port and target.
pub type SrvRecord = (u16, u16, u16, &'static str);

/// An address record.
pub type AddressRecord = (&'static str, [u8; 4]);

#[derive(Debug, Default)]
struct Zone {
    targets: Vec<SrvRecord>,
    addresses: Vec<AddressRecord>,
}

/// Answers for `_meetpoint._tcp.example.org` and for the hosts that it was told of, until its test ends. A name with the label
/// `alias` is an alias of the name without that label, which only the answer to an SRV query shows. The label `remote` is
/// an alias too, but its answer lacks the records of the target.
#[derive(Debug)]
pub struct NameServer {
    port: u16,
    zone: Arc<Mutex<Zone>>,
    asked: Arc<AtomicUsize>,
}

impl NameServer {
    /// Starts with these SRV records.
    pub async fn start(targets: &[SrvRecord]) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let port = socket.local_addr().unwrap().port();
        let zone = Arc::new(Mutex::new(Zone { targets: targets.to_vec(), addresses: Vec::new() }));
        let asked = Arc::new(AtomicUsize::new(0));
        tokio::spawn(serve(socket, Arc::clone(&zone), Arc::clone(&asked)));
        Self { port, zone, asked }
    }

    /// Replaces the SRV records.
    pub fn set(&self, targets: &[SrvRecord]) {
        self.zone.lock().targets = targets.to_vec();
    }

    /// Replaces the hosts' addresses.
    pub fn set_addresses(&self, addresses: &[AddressRecord]) {
        self.zone.lock().addresses = addresses.to_vec();
    }

    /// The number of queries received.
    #[must_use]
    pub fn asked(&self) -> usize {
        self.asked.load(Ordering::Relaxed)
    }

    /// A resolver that asks this server and caches nothing.
    #[must_use]
    pub fn resolver(&self) -> Resolver {
        self.resolver_searching(&[])
    }

    /// A resolver as [`Self::resolver`], on a machine with these search domains.
    #[must_use]
    pub fn resolver_searching(&self, domains: &[&str]) -> Resolver {
        let mut connection = ConnectionConfig::udp();
        connection.port = self.port;
        let server = NameServerConfig::new(Ipv4Addr::LOCALHOST.into(), true, vec![connection]);
        let domains = domains.iter().map(|domain| Name::from_utf8(domain).unwrap()).collect();
        let config = ResolverConfig::from_parts(None, domains, vec![server]);
        let mut options = ResolverOpts::default();
        options.cache_size = 0;
        Resolver::new(config, options).unwrap()
    }
}

async fn serve(socket: UdpSocket, zone: Arc<Mutex<Zone>>, asked: Arc<AtomicUsize>) {
    let mut buffer = [0; 1500];
    while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
        asked.fetch_add(1, Ordering::Relaxed);
        let question = Message::from_vec(&buffer[..len]).unwrap();
        let query = question.queries[0].clone();
        let mut answer = Message::response(question.metadata.id, OpCode::Query);
        answer.add_query(query.clone());
        let mut owner = query.name().clone();
        while query.query_type() == RecordType::SRV && owner.to_ascii().contains(".alias.") {
            let target = Name::from_ascii(owner.to_ascii().replacen(".alias.", ".", 1)).unwrap();
            answer.add_answer(Record::from_rdata(owner, 60, RData::CNAME(CNAME(target.clone()))));
            owner = target;
        }
        let mut add = |data| {
            answer.add_answer(Record::from_rdata(owner.clone(), 60, data));
        };
        let asked = owner.to_ascii();
        match query.query_type() {
            RecordType::SRV if asked.contains(".remote.") => {
                add(RData::CNAME(CNAME(Name::from_ascii(asked.replacen(".remote.", ".", 1)).unwrap())));
            }
            RecordType::SRV if asked == "_meetpoint._tcp.example.org." => {
                for (priority, weight, port, target) in &zone.lock().targets {
                    add(RData::SRV(SRV::new(*priority, *weight, *port, Name::from_utf8(target).unwrap())));
                }
            }
            RecordType::A => {
                for (_, ip) in zone.lock().addresses.iter().filter(|(host, _)| *host == asked) {
                    add(RData::A(A(Ipv4Addr::from(*ip))));
                }
            }
            _ => {}
        }
        socket.send_to(&answer.to_vec().unwrap(), from).await.unwrap();
    }
}
