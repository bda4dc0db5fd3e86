//! The UDP socket types for modules that are also compiled for pages.

#[cfg(unix)]
mod unix;

pub(crate) use socket2::SockRef;
#[cfg(not(unix))]
pub(crate) use tokio::net::UdpSocket;
#[cfg(unix)]
pub(crate) use unix::UdpSocket;
