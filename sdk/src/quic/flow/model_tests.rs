//! Checks the three rules of flow control against a model of quinn, in virtual time.
//!
//! Writers are independent of each other, so any order of reads completes over separate TCP
//! connections. The model's sender gives its credit to a random stream.

use std::collections::VecDeque;

use meetpoint_proto::NodeId;
use web_time::Instant;

use super::*;

const MIB: u64 = 1 << 20;
const RTT: Duration = Duration::from_millis(50);
const STREAM_WINDOW: u64 = 8 * MIB;
/// The default stream limit, with its margin.
const MAX_STREAMS: u64 = 292;
const PACKET_LEN: u64 = 256 << 10;
const PACKETS_PER_ROUND: usize = 32;

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 24) % bound
    }
}

#[derive(Default)]
struct File {
    len: u64,
    sent: u64,
    read: u64,
    reported: u64,
    limit: u64,
}

struct Client {
    receiver: Receiver,
    files: Vec<File>,
    /// The application's remaining reads: a file, and the offset that it waits for.
    reads: VecDeque<(usize, u64)>,
    sent: u64,
    read: u64,
    limit: u64,
    reviewed_at: Instant,
}

impl Client {
    fn send_file(&mut self, len: u64) -> usize {
        self.files.push(File { len, limit: BASE_STREAM_WINDOW.into(), ..File::default() });
        self.files.len() - 1
    }

    fn upload(&mut self, files: u64, len: u64) {
        for _ in 0..files {
            let index = self.send_file(len);
            self.reads.push_back((index, len));
        }
    }

    fn transmit(&mut self, random: &mut Random) {
        if self.sent == self.limit {
            return;
        }

        let is_writable = |file: &File| file.sent < file.len.min(file.limit);
        let mut writable: Vec<_> = (0..).zip(&mut self.files).filter(|(_, file)| is_writable(file)).collect();
        for _ in 0..PACKETS_PER_ROUND {
            if writable.is_empty() || self.sent == self.limit {
                return;
            }

            let choice = random.below(writable.len() as u64) as usize;
            let (index, file) = &mut writable[choice];
            let end = (file.sent + PACKET_LEN.min(self.limit - self.sent)).min(file.len).min(file.limit);
            let frame = Frame::Data { id: *index * 4, end, is_final: end == file.len };
            if !self.receiver.on_packet([frame].into_iter()) {
                return;
            }

            self.sent += end - file.sent;
            file.sent = end;
            if !is_writable(file) {
                writable.swap_remove(choice);
            }
        }
    }

    fn read(&mut self) {
        while let Some(&(index, offset)) = self.reads.front() {
            let id = index as u64 * 4;
            let file = &mut self.files[index];
            self.receiver.streams.on_accept(id);

            let len = offset.min(file.sent).saturating_sub(file.read);
            file.read += len;
            self.read += len;
            if file.read >= file.reported + STREAM_WINDOW / 8 {
                file.reported = file.read;
                file.limit = file.limit.max(self.receiver.on_max_stream_data(id, file.read + STREAM_WINDOW));
            }

            if file.read < offset {
                return;
            }
            self.reads.pop_front();
        }
    }

    fn review(&mut self, now: Instant) {
        if self.receiver.review_delay().is_some_and(|delay| now >= self.reviewed_at + delay) {
            self.receiver.request_review(RTT);
            self.limit = self.receiver.on_max_data(now, self.read + self.receiver.quinn_window());
            self.reviewed_at = now;
        }
    }
}

struct Hub {
    limits: ReceiveLimits,
    budget: Arc<Budget>,
    clients: Vec<Client>,
    closed: usize,
    random: Random,
    now: Instant,
}

impl Hub {
    fn new(seed: u64, limits: ReceiveLimits) -> Self {
        println!("seed {seed}");
        let budget = Arc::new(Budget::new(limits, Arc::default()));
        Self { limits, budget, clients: Vec::new(), closed: 0, random: Random(seed), now: clock::now() }
    }

    fn connect(&mut self) -> &mut Client {
        let peer = NodeId::from_bytes(std::array::from_fn(|_| self.random.below(256) as u8));
        let mut receiver = Receiver::new(self.now, STREAM_WINDOW);
        receiver.is_multiplexed = true;
        receiver.open(self.budget.admit(peer).unwrap());

        self.clients.push(Client {
            receiver,
            files: Vec::new(),
            reads: VecDeque::new(),
            sent: 0,
            read: 0,
            limit: INITIAL_WINDOW,
            reviewed_at: self.now,
        });
        self.clients.last_mut().unwrap()
    }

    /// Adds a client whose streams are read in random pieces, and partly never.
    fn connect_random(&mut self, max_files: u64) {
        let mut random = Random(self.random.below(u64::MAX));
        let files = max_files - random.below(2) * random.below(max_files);
        let client = self.connect();

        for _ in 0..files {
            client.send_file(1 + random.below(24 * MIB));
        }
        for _ in 0..2 * files {
            let index = random.below(files) as usize;
            let len = client.files[index].len;
            let scale = [1_000, 2 * MIB, 2 * len][random.below(3) as usize];
            client.reads.push_back((index, len.min(random.below(scale))));
        }
    }

    /// Plays one round trip, and checks that memory is bounded.
    fn step(&mut self) {
        self.now += RTT;
        for client in &mut self.clients {
            client.transmit(&mut self.random);
            client.read();
            client.review(self.now);
        }
        self.closed += self.clients.extract_if(.., |client| client.receiver.is_stuck()).count();

        let held = |client: &Client| (client.sent - client.read).saturating_sub(INITIAL_WINDOW + PACKET_LEN);
        assert!(self.clients.iter().all(|client| held(client) <= self.limits.per_peer));
        assert!(self.clients.iter().map(held).sum::<u64>() <= self.limits.total);
    }

    fn wait(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            self.step();
        }
    }

    /// Runs until every read has completed or failed, and returns how long that took.
    fn finish(&mut self) -> Duration {
        let start = self.now;
        while self.clients.iter().any(|client| !client.reads.is_empty()) {
            assert!(self.now < start + Duration::from_hours(1), "a read hangs");
            self.step();
        }
        self.now - start
    }

    fn time_upload(&mut self) -> Duration {
        self.connect().upload(1, 200 * MIB);
        self.finish()
    }
}

#[test]
fn any_order_of_reads_completes_with_the_default_budget() {
    for seed in 0..30 {
        let mut hub = Hub::new(seed, ReceiveLimits::default());
        let clients = [1, 1, 4, 30][seed as usize % 4];
        for _ in 0..clients {
            hub.connect_random(if clients == 1 { MAX_STREAMS } else { 100 / clients });
        }

        hub.finish();
        hub.wait(60);

        assert_eq!(hub.closed, 0);
    }
}

#[test]
fn reads_complete_or_fail_with_any_budget() {
    let mut closed = 0;
    for seed in 0..40 {
        let limits = ReceiveLimits { per_peer: (16 * MIB) << (seed % 4), total: (16 * MIB) << (seed % 5) };
        let mut hub = Hub::new(seed, limits);
        for _ in 0..=seed % 7 {
            hub.connect_random(30);
        }

        hub.finish();
        closed += hub.closed;
    }

    assert!(closed > 0);
}

#[test]
fn folders_that_do_not_fit_together_arrive_in_turn() {
    for (clients, files, len) in
        [(1, 250, 20 * MIB), (6, 250, 4 * MIB), (40, 50, 4 * MIB), (200, 20, 4 * MIB)]
    {
        let mut hub = Hub::new(clients, ReceiveLimits::default());
        for _ in 0..clients {
            hub.connect().upload(files, len);
        }

        hub.finish();

        assert_eq!(hub.closed, 0);
    }
}

#[test]
fn folders_wait_until_the_application_turns_to_them() {
    let mut hub = Hub::new(0, ReceiveLimits::default());
    let mut queued = Vec::new();
    for _ in 0..4 {
        let client = hub.connect();
        client.upload(250, 4 * MIB);
        queued.push(std::mem::take(&mut client.reads));
    }
    hub.wait(60);

    for (index, reads) in queued.into_iter().enumerate() {
        hub.clients[index].reads = reads;
        hub.finish();
        assert_eq!(hub.closed, 0);
    }
}

#[test]
fn idle_connections_cost_nothing() {
    let mut hub = Hub::new(0, ReceiveLimits::default());
    let first = hub.time_upload();

    for _ in 0..400 {
        hub.connect().upload(1, 20 * MIB);
    }
    hub.finish();
    hub.wait(3);

    assert_eq!(hub.budget.unread(), 0);
    assert!(hub.clients.iter().all(|client| client.receiver.review_delay().is_none()));
    assert_eq!(hub.time_upload(), first);
}

#[test]
fn queued_uploads_wait_without_blocking_one_that_is_read() {
    let mut hub = Hub::new(0, ReceiveLimits::default());
    let first = hub.time_upload();

    for _ in 0..600 {
        let client = hub.connect();
        client.send_file(20 * MIB);
        client.receiver.streams.on_accept(0);
    }
    hub.wait(130);

    assert!(hub.time_upload() < 2 * first);
    assert_eq!(hub.closed, 0);
}

#[test]
fn overcommitted_credit_does_not_exceed_the_budget() {
    let mut hub = Hub::new(0, ReceiveLimits { per_peer: 32 * MIB, total: 64 * MIB });
    for _ in 0..100 {
        hub.connect().upload(1, 20 * MIB);
        hub.finish();
        hub.wait(2);
    }

    for client in &mut hub.clients {
        client.send_file(20 * MIB);
    }
    hub.wait(60);
    assert!(hub.budget.unread() > 56 * MIB);

    for client in &mut hub.clients {
        client.reads.push_back((1, 20 * MIB));
    }
    hub.finish();
    assert_eq!(hub.closed, 0);
}

#[test]
fn small_packets_of_many_connections_do_not_exceed_the_budget() {
    const LEN: u64 = 1_000;
    let limits = ReceiveLimits { per_peer: MIB, total: MIB };
    let budget = Arc::new(Budget::new(limits, Arc::default()));
    let now = clock::now();

    // Each connection earns credit while the budget is empty, and then goes idle.
    let connect = |number| {
        let mut receiver = Receiver::new(now, STREAM_WINDOW);
        receiver.open(budget.admit(NodeId::from_bytes([number; 32])).unwrap());
        for _ in 0..3 {
            receiver.on_packet([Frame::DataBlocked].into_iter());
        }
        for at in [now, now + Duration::from_secs(2)] {
            receiver.request_review(RTT);
            receiver.on_max_data(at, receiver.quinn_window());
        }
        (receiver, 0)
    };
    let mut connections: Vec<(Receiver, u64)> = (0..64).map(connect).collect();

    for _ in 0..200 {
        for (receiver, received) in &mut connections {
            let frame = Frame::Data { id: 0, end: *received + LEN, is_final: false };
            if receiver.on_packet([frame].into_iter()) {
                *received += LEN;
            }
        }
    }

    let held: u64 = connections.iter().map(|(_, received)| received.saturating_sub(INITIAL_WINDOW)).sum();
    assert!((MIB / 2..=MIB).contains(&held), "{held}");
}

#[test]
fn a_stream_without_credit_for_its_first_byte_does_not_hang() {
    let mut hub = Hub::new(0, ReceiveLimits { per_peer: 8 * MIB, total: 8 * MIB });
    for _ in 0..20 {
        let client = hub.connect();
        client.send_file(20 * MIB);
        client.receiver.streams.on_accept(0);
        client.receiver.streams.pending_accepts = 1;
    }
    hub.wait(120);
    assert_eq!(hub.closed, 0);

    let blocked = hub.clients.iter_mut().find(|client| client.receiver.needs_probe()).unwrap();
    let opened = frames::opened(StreamId::new(quinn::Side::Client, quinn::Dir::Bi, 1));
    assert!(blocked.receiver.on_packet(Frames::new(&[&[0x30], opened.as_slice()].concat())));
    hub.wait(45);

    assert_eq!(hub.closed, 1);
}

#[test]
fn data_beyond_the_credit_is_rejected() {
    let mut receiver = Receiver::new(clock::now(), STREAM_WINDOW);
    let mut send = |id, end| receiver.on_packet([Frame::Data { id, end, is_final: false }].into_iter());

    assert!(send(0, INITIAL_WINDOW));
    assert!(!send(4, 1));
    assert!(!send(0, 1 << 62));
}
