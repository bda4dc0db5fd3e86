//! The UDP socket types for modules that are also compiled for pages.

pub(crate) use socket2::SockRef;
pub(crate) use tokio::net::UdpSocket;
