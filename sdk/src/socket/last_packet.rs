//! Retransmits the packet that closes a QUIC connection.
//!
//! QUIC only resends this packet in response to a packet from the peer. If the closing packet is
//! lost and the peer is just waiting for data, the peer would not notice the close for minutes. To
//! prevent this, this module resends the last packet from the connection's task. That packet is the
//! closing packet, which QUIC allows to be retransmitted unchanged (RFC 9000, section 10.2.1).

use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::pin;

use quinn::AsyncUdpSocket;
use quinn::udp::Transmit;
use tokio::sync::Notify;

/// The longest packet that is kept. The packets of a transfer are longer, and so are not copied.
const MAX_LEN: usize = 512;
/// The copies of each repetition.
const REPETITIONS: usize = 3;

tokio::task_local! {
    static LAST: RefCell<(Option<SocketAddr>, Vec<u8>)>;
}

/// Notes a transmit of the present task.
pub(super) fn note(transmit: &Transmit<'_>) {
    let _ = LAST.try_with(|last| {
        let (destination, packet) = &mut *last.borrow_mut();
        *destination = (transmit.contents.len() <= MAX_LEN).then_some(transmit.destination);
        if destination.is_some() {
            transmit.contents.clone_into(packet);
        }
    });
}

/// Runs one of QUIC's tasks. Its last packet is repeated at its end, and when `hurry` is notified: a node may end before the task does.
pub(super) async fn repeat_after(
    task: impl Future<Output = ()>,
    hurry: &Notify,
    socket: &impl AsyncUdpSocket,
) {
    let repeating = async {
        let mut task = pin!(task);
        tokio::select! {
            biased;
            () = &mut task => {}
            () = hurry.notified() => {
                repeat(socket);
                task.await;
            }
        }
        repeat(socket);
    };
    LAST.scope(RefCell::default(), repeating).await;
}

fn repeat(socket: &impl AsyncUdpSocket) {
    let (Some(destination), packet) = LAST.with(RefCell::take) else { return };
    let transmit = Transmit { destination, ecn: None, contents: &packet, segment_size: None, src_ip: None };
    for _ in 0..REPETITIONS {
        // A full socket is one more loss.
        let _ = socket.try_send(&transmit);
    }
}
