//! Clients that write and read all the time, as operators do: through the REST API of any of the servers.
//!
//! The registers are seeds that nobody has approved: the server never asks them, and each change of one is an entry in the
//! audit log too. A value is a seed's address.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_test_support::binary::request_with;
use meetpoint_test_support::rng::SeededRng;
use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use serde_json::{Value as Json, json};

use super::RECOVERY_TIMEOUT;
use super::history::{Action, Operation, Value};

/// Registers: a cluster has at most 32 seeds that wait for approval.
pub(super) const REGISTERS: usize = 8;
/// How long a client waits for an answer, at first and at most. An operation that takes longer counts as possibly done. The
/// timeout doubles with each missed answer: a server also carries out abandoned requests, so clients with a short timeout would
/// keep a slow server busy for ever.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
/// Time between two operations of a client, and between two looks.
const OPERATION_INTERVAL: Duration = Duration::from_millis(10);
const DELETIONS_PERMILLE: u64 = 150;
/// The first address that stands for a value. Nobody is asked there, and the servers' network ends before it.
const FIRST_VALUE_ADDR: Ipv4Addr = Ipv4Addr::new(21, 0, 0, 0);

/// Whether a client reads or writes. A client that did both would not read while a write hangs.
#[derive(Debug, Clone, Copy)]
pub(super) enum Role {
    Reader,
    Writer,
}

/// A write that was acknowledged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Acknowledged {
    pub(super) at: Instant,
    /// `None` for a deletion.
    pub(super) value: Option<Value>,
}

/// All clients, and their observations.
#[derive(Debug)]
pub(super) struct Clients {
    servers: Vec<SocketAddr>,
    token: String,
    began: Instant,
    has_ended: AtomicBool,
    /// Each operation holds it for reading.
    gate: RwLock<()>,
    last_value: AtomicU32,
    learnt: Mutex<Observations>,
}

/// The operations of all clients, with their results.
#[derive(Debug, Default, Clone)]
pub(super) struct Observations {
    pub(super) histories: [Vec<Operation>; REGISTERS],
    pub(super) acknowledged: Vec<Acknowledged>,
    /// Writes that may have been done.
    pub(super) unclear: u64,
}

impl Clients {
    pub(super) fn new(servers: Vec<SocketAddr>, token: String) -> Self {
        Self {
            servers,
            token,
            began: Instant::now(),
            has_ended: AtomicBool::new(false),
            gate: RwLock::default(),
            last_value: AtomicU32::new(0),
            learnt: Mutex::default(),
        }
    }

    /// Runs one client until the end. It stays with one server, so that every server is queried all the time, even one that
    /// wrongly believes that it leads.
    pub(super) fn run(&self, server: SocketAddr, role: Role, slowdown: u32, mut rng: SeededRng) {
        let mut timeout = FIRST_ANSWER_TIMEOUT;
        while !self.has_ended.load(Ordering::Relaxed) {
            let turn = self.gate.read();
            let (asked, register) = (Instant::now(), rng.below(REGISTERS as u64) as usize);
            let at = RegisterTarget { server, register, timeout };
            self.note(register, || match role {
                Role::Reader => self.read(&at),
                Role::Writer if rng.chance(DELETIONS_PERMILLE) => self.delete(&at),
                Role::Writer => self.put(&at),
            });
            drop(turn);
            let is_answered = asked.elapsed() < timeout;
            timeout = if is_answered { FIRST_ANSWER_TIMEOUT } else { MAX_ANSWER_TIMEOUT.min(timeout * 2) };
            thread::sleep(OPERATION_INTERVAL * slowdown);
        }
    }

    /// All clients end after their present operation.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    /// Waits for the operations under way, and keeps clients from others while the guard lives.
    pub(super) fn pause(&self) -> RwLockWriteGuard<'_, ()> {
        self.gate.write()
    }

    /// The clients' observations so far.
    pub(super) fn learnt(&self) -> Observations {
        self.learnt.lock().clone()
    }

    /// Waits until one more write is acknowledged. False if there is none.
    pub(super) fn await_write(&self) -> bool {
        let (count, deadline) = (self.acknowledged(), Instant::now() + RECOVERY_TIMEOUT);
        while self.acknowledged() == count {
            if Instant::now() > deadline {
                return false;
            }
            thread::sleep(OPERATION_INTERVAL);
        }
        true
    }

    fn acknowledged(&self) -> usize {
        self.learnt.lock().acknowledged.len()
    }

    /// Reads all registers at each server. False if one does not respond.
    ///
    /// Reads are repeated, because a saturated machine may have another election at any time.
    pub(super) fn read_all(&self) -> bool {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        for &server in &self.servers {
            for register in 0..REGISTERS {
                let at = RegisterTarget { server, register, timeout: MAX_ANSWER_TIMEOUT };
                while !self.note(register, || self.read(&at)) {
                    if Instant::now() > deadline {
                        return false;
                    }
                    thread::sleep(OPERATION_INTERVAL);
                }
            }
        }
        true
    }

    /// Runs an operation and records its result. False if there is none.
    fn note(&self, register: usize, operate: impl FnOnce() -> Option<Action>) -> bool {
        let asked = self.began.elapsed();
        let action = operate();
        let (at, answered) = (Instant::now(), self.began.elapsed());
        let Some(action) = action else { return false };
        let mut learnt = self.learnt.lock();
        learnt.histories[register].push(Operation { asked, answered, action });
        match action {
            Action::Put(value) => learnt.acknowledged.push(Acknowledged { at, value: Some(value) }),
            Action::Delete(_) => learnt.acknowledged.push(Acknowledged { at, value: None }),
            Action::Read(_) => {}
            Action::MaybePut(_) | Action::MaybeDelete => learnt.unclear += 1,
        }
        true
    }

    fn put(&self, at: &RegisterTarget) -> Option<Action> {
        let value = self.last_value.fetch_add(1, Ordering::Relaxed) + 1;
        let seed = json!({ "host": address(value), "port": 8080, "approved": false });
        match self.ask(at, "PUT", &seed.to_string()) {
            CallOutcome::Done(_) => Some(Action::Put(value)),
            CallOutcome::Absent | CallOutcome::Unclear => Some(Action::MaybePut(value)),
            CallOutcome::Refused => None,
        }
    }

    fn delete(&self, at: &RegisterTarget) -> Option<Action> {
        match self.ask(at, "DELETE", "") {
            CallOutcome::Done(changed) => {
                Some(value(&changed["seed"]["host"]).map_or(Action::MaybeDelete, Action::Delete))
            }
            CallOutcome::Absent => Some(Action::Read(None)),
            CallOutcome::Unclear => Some(Action::MaybeDelete),
            CallOutcome::Refused => None,
        }
    }

    fn read(&self, at: &RegisterTarget) -> Option<Action> {
        match self.ask(at, "GET", "") {
            CallOutcome::Done(seed) => value(&seed["host"]).map(|value| Action::Read(Some(value))),
            CallOutcome::Absent => Some(Action::Read(None)),
            CallOutcome::Unclear | CallOutcome::Refused => None,
        }
    }

    fn ask(&self, at: &RegisterTarget, method: &str, body: &str) -> CallOutcome {
        let path = format!("/v1/clusters/default/seeds/register{}", at.register);
        let Ok(stream) = connect(at.server, at.timeout) else { return CallOutcome::Refused };
        match ask(stream, &self.token, method, &path, body) {
            Ok((200..300, body)) => CallOutcome::Done(body),
            Ok((404, body)) if body["code"] == "unknown_seed" => CallOutcome::Absent,
            // Too many requests, and a full disk: both are noticed before the change.
            Ok((429 | 507, _)) => CallOutcome::Refused,
            _ => CallOutcome::Unclear,
        }
    }
}

/// A register at a server, and the timeout for requests to it.
struct RegisterTarget {
    server: SocketAddr,
    register: usize,
    timeout: Duration,
}

enum CallOutcome {
    Done(Json),
    /// There is no such seed.
    Absent,
    /// The operation was not carried out, and never will be.
    Refused,
    Unclear,
}

/// The list of all servers, as one server reports it.
pub(super) fn servers(server: SocketAddr, token: &str) -> Option<Vec<Json>> {
    let stream = connect(server, FIRST_ANSWER_TIMEOUT).ok()?;
    let (status, mut body) = ask(stream, token, "GET", "/v1/servers", "").ok()?;
    let items = body["items"].as_array_mut().map(std::mem::take);
    items.filter(|_| status == 200)
}

/// Whether the directory has a block. `None` without a confirmed answer.
pub(super) fn has_block(server: SocketAddr, token: &str, block: &str) -> Option<bool> {
    let stream = connect(server, FIRST_ANSWER_TIMEOUT).ok()?;
    match ask(stream, token, "GET", &format!("/v1/clusters/default/blocks/{block}"), "").ok()? {
        (200, _) => Some(true),
        (404, body) if body["code"] == "unknown_block" => Some(false),
        _ => None,
    }
}

fn connect(server: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&server, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    Ok(stream)
}

fn ask(stream: TcpStream, token: &str, method: &str, path: &str, body: &str) -> io::Result<(u16, Json)> {
    // Without `no-cache`, a server that has no leader answers reads from its own copy, which may be old.
    let headers = format!("authorization: Bearer {token}\r\ncache-control: no-cache\r\n");
    let (status, body) = request_with(stream, &headers, method, path, body)?;
    let body = if body.is_empty() { Json::Null } else { serde_json::from_str(&body)? };
    Ok((status, body))
}

fn address(value: Value) -> String {
    Ipv4Addr::from_bits(FIRST_VALUE_ADDR.to_bits() + value).to_string()
}

/// The value that an address stands for.
fn value(address: &Json) -> Option<Value> {
    address.as_str()?.parse::<Ipv4Addr>().ok()?.to_bits().checked_sub(FIRST_VALUE_ADDR.to_bits())
}

/// The values that entries of the audit log name.
pub(super) fn values(entries: &[String]) -> impl Iterator<Item = Value> {
    let host = |entry: &String| Some(entry.split_once(r#""host":""#)?.1.split_once('"')?.0.to_owned());
    entries.iter().filter_map(host).filter_map(|host| value(&Json::String(host)))
}
