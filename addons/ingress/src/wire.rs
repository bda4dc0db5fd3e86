//! The connections of visitors and services.

use std::time::Duration;

pub use meetpoint_io::ByteStream;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio_util::either::Either;

/// Silence after which the system checks whether a visitor is still there.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);

/// A connection. A TCP socket is kept apart, because it can be reset.
pub type Wire = Either<TcpStream, Box<dyn ByteStream>>;

pub(crate) fn boxed(stream: impl ByteStream + 'static) -> Wire {
    Either::Right(Box::new(stream))
}

/// Closes a connection so that its peer sees an error, and not a regular end.
pub(crate) fn abort(wire: Wire) {
    if let Either::Left(tcp) = wire {
        // An error means that the connection is closed already.
        let _ = tcp.set_zero_linger();
    }
}

/// Sets the options of a visitor's socket. The connection works without any of them, so errors are ignored.
pub fn tune_visitor_socket(tcp: &TcpStream) {
    let _ = tcp.set_nodelay(true);
    let socket = SockRef::from(tcp);
    let _ = socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_IDLE));
    #[cfg(target_os = "linux")]
    {
        /// How long a visitor may take no data. A paused media player asks again for the rest.
        const STALL_TIMEOUT: Duration = Duration::from_secs(10 * 60);
        /// Unsent bytes in the socket. With more, a slow visitor would seem fast at first, and get a large window of the tunnel.
        const MAX_UNSENT_BYTES: u32 = 128 * 1024;
        let _ = socket.set_tcp_user_timeout(Some(STALL_TIMEOUT));
        let _ = socket.set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
    }
}
