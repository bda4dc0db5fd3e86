use super::*;
use crate::protocol::Ends;
use crate::tunnel::flow::INITIAL_WINDOW_BYTES;

/// Both ends of a session, and the bytes that wait on each one's link.
struct Pair {
    ingress: Mux,
    node: Mux,
    to_ingress: BytesMut,
    to_node: BytesMut,
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

fn transmit(mux: &mut Mux, link: &mut BytesMut) {
    while let Poll::Ready(Some(chunk)) = mux.poll_transmit(&cx()) {
        link.extend_from_slice(&chunk);
    }
}

/// Writes until the stream makes its writer wait.
fn write(mux: &mut Mux, id: u64, data: &[u8]) -> usize {
    match mux.poll_write(id, &cx(), data) {
        Poll::Ready(written) => written.unwrap(),
        Poll::Pending => 0,
    }
}

/// Reads all that has arrived, and says how the stream has ended, if it has.
fn read(mux: &mut Mux, id: u64) -> (Vec<u8>, Option<Result<(), ErrorKind>>) {
    let (mut all, mut space) = (Vec::new(), vec![0; 1 << 16]);
    loop {
        let mut buf = ReadBuf::new(&mut space);
        match mux.poll_read(id, &cx(), &mut buf) {
            Poll::Pending => return (all, None),
            Poll::Ready(Ok(())) if !buf.filled().is_empty() => all.extend_from_slice(buf.filled()),
            Poll::Ready(end) => return (all, Some(end.map_err(|error| error.kind()))),
        }
    }
}

impl Pair {
    fn new() -> Self {
        let ingress = Mux::new(Side::Ingress);
        let node = Mux::new(Side::Node);
        Self { ingress, node, to_ingress: BytesMut::new(), to_node: BytesMut::new() }
    }

    fn exchange(&mut self) {
        transmit(&mut self.ingress, &mut self.to_node);
        self.node.receive(&mut self.to_node).unwrap();
        transmit(&mut self.node, &mut self.to_ingress);
        self.ingress.receive(&mut self.to_ingress).unwrap();
    }

    fn open(&mut self) -> u64 {
        let ends = Ends::new("192.0.2.1:1".parse().unwrap(), "192.0.2.2:443".parse().unwrap());
        let visit =
            Visit { offer: "web".to_owned(), address: "a.test".parse().unwrap(), ends, is_http2: false };
        let id = self.ingress.open(visit.clone()).unwrap();
        self.exchange();
        assert_eq!(self.node.poll_accept(&cx()), Poll::Ready(Some((id, visit))));
        id
    }

    /// Lets the node send for one round trip, and returns how much.
    fn download(&mut self, id: u64) -> usize {
        let mut total = 0;
        loop {
            let written = write(&mut self.node, id, &[7; 1 << 14]);
            transmit(&mut self.node, &mut self.to_ingress);
            total += written;
            if written == 0 {
                self.ingress.receive(&mut self.to_ingress).unwrap();
                return total;
            }
        }
    }
}

#[test]
fn data_arrives_once_and_in_order_wherever_links_break() {
    let data: Vec<u8> = (0..1_500_000_u32).map(|at| (at % 251) as u8).collect();
    for step in [1, 13, 4_099, 70_001] {
        let mut pair = Pair::new();
        let id = pair.open();
        let (mut sent, mut arrived, mut cut) = (0, Vec::new(), 0);
        while arrived.len() < data.len() {
            sent += write(&mut pair.node, id, &data[sent..]);
            transmit(&mut pair.node, &mut pair.to_ingress);
            transmit(&mut pair.ingress, &mut pair.to_node);
            cut += step;
            assert!(cut < 1_000 * step, "the transfer has stalled at {} bytes", arrived.len());
            for (mux, link) in
                [(&mut pair.ingress, &mut pair.to_ingress), (&mut pair.node, &mut pair.to_node)]
            {
                link.truncate(cut % (link.len() + 1));
                mux.receive(link).unwrap();
                link.clear();
            }
            assert!(pair.ingress.resume(pair.node.received()) && pair.node.resume(pair.ingress.received()));
            pair.exchange();
            arrived.extend(read(&mut pair.ingress, id).0);
        }
        assert!(arrived == data, "{step}");
    }
}

#[test]
fn reset_follows_the_data_and_is_no_regular_end() {
    for (is_finished, expect) in [(false, Err(ErrorKind::ConnectionReset)), (true, Ok(()))] {
        let mut pair = Pair::new();
        let id = pair.open();
        write(&mut pair.node, id, b"413");
        if is_finished {
            pair.node.finish(id).unwrap();
        }
        pair.node.release(id);
        pair.exchange();
        assert_eq!(read(&mut pair.ingress, id), (b"413".to_vec(), Some(expect)));
        assert!(matches!(pair.ingress.poll_write(id, &cx(), b"more"), Poll::Ready(Err(_))));
        pair.ingress.release(id);
        pair.exchange();
        assert!(pair.ingress.flows.is_empty() && pair.node.flows.is_empty());
    }
}

#[test]
fn only_a_reader_that_keeps_up_gets_a_larger_window() {
    let mut pair = Pair::new();
    let (stalled, fast) = (pair.open(), pair.open());
    let (mut held, mut rounds) = (0, Vec::new());
    for _ in 0..5 {
        held += pair.download(stalled);
        rounds.push(pair.download(fast) / INITIAL_WINDOW_BYTES);
        read(&mut pair.ingress, fast);
        pair.exchange();
    }
    assert_eq!(held, INITIAL_WINDOW_BYTES);
    assert_eq!(rounds, [1, 4, 16, 64, 64]);
}

#[test]
fn small_answer_goes_before_downloads() {
    let mut pair = Pair::new();
    let ids: Vec<u64> = (0..20).map(|_| pair.open()).collect();
    for id in &ids[1..] {
        write(&mut pair.node, *id, &vec![0; 1 << 16]);
    }
    write(&mut pair.node, ids[0], b"200");
    let Poll::Ready(Some(first)) = pair.node.poll_transmit(&cx()) else { panic!("nothing to send") };
    pair.ingress.receive(&mut first[..].into()).unwrap();
    assert_eq!(read(&mut pair.ingress, ids[0]).0, b"200");
}

#[test]
fn peer_that_breaks_the_protocol_is_refused() {
    let too_much = vec![0; INITIAL_WINDOW_BYTES];
    for (kind, number, payload) in [
        (Kind::Data, 1, &too_much[..]),
        (Kind::Ack, 1 << 40, &[]),
        (Kind::Credit, 1, &[1]),
        (Kind::Open, 2, b"{}"),
    ] {
        let mut pair = Pair::new();
        let id = pair.open();
        frame::put(&mut pair.to_ingress, Kind::Data, id, b"x");
        frame::put(&mut pair.to_ingress, kind, number, payload);
        assert!(pair.ingress.receive(&mut pair.to_ingress).is_err(), "{kind:?}");
    }
}

#[test]
fn session_is_not_resumed_before_acknowledged_bytes() {
    let mut pair = Pair::new();
    pair.open();
    pair.node.acknowledge();
    pair.exchange();
    assert!(!pair.ingress.resume(0));
    assert!(pair.ingress.resume(pair.node.received()));
}
