//! Port mapping using UPnP Internet Gateway Device (IGD), versions 1 and 2.
//!
//! The client discovers the router with SSDP, reads the control URL from the router's XML
//! description, and then sends SOAP requests to that URL. A description may list several port
//! mapping services, in which case the client uses the one that is connected to the internet.
//!
//! Only five short messages are needed, so they are implemented here rather than with `igd-next`.
//! That crate would add 15 dependencies, including an HTTP/2 client. It also opens its own sockets,
//! which would bypass the egress filter ([`crate::network::egress`]).

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use socket2::SockRef;
use thiserror::Error;
use tokio::net::UdpSocket;
use tokio::time::{Duration, Instant, timeout_at};

use crate::network::egress::Egress;
use crate::network::http::{self, HttpError, Method, Request};
use crate::network::interfaces;
use crate::server::url::ServerUrl;

mod lease;
mod xml;

pub(super) use lease::Lease;

/// The multicast address of SSDP (UPnP Device Architecture, section 1.3.2).
const SSDP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(239, 255, 255, 250)), 1900);
/// The devices that are searched for: routers of both versions.
const TARGETS: [&str; 2] = [
    "urn:schemas-upnp-org:device:InternetGatewayDevice:1",
    "urn:schemas-upnp-org:device:InternetGatewayDevice:2",
];
/// The services that map ports, whatever their version.
const SERVICES: [&str; 2] =
    ["urn:schemas-upnp-org:service:WANIPConnection:", "urn:schemas-upnp-org:service:WANPPPConnection:"];
/// Most services of one description that are asked whether they are connected. Routers have one or two.
const MAX_SERVICES: usize = 8;
/// Interval at which the search is repeated, because multicast datagrams get lost.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// Longest answer to a search, in bytes.
const MAX_ANSWER_LEN: usize = 2_048;

/// Why UPnP gave no mapping.
#[derive(Debug, Error)]
pub(super) enum UpnpError {
    /// No socket, no connection, or no answer.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The device that answered is no router that maps ports.
    #[error("the UPnP device does not support port mapping")]
    NoService,
    /// The node has no address towards the router.
    #[error("no local address to map")]
    Nothing,
    /// The router refuses with this UPnP error code or HTTP status.
    #[error("the router rejected the UPnP request with error {0}")]
    Refused(u16),
    /// The router's response is not the expected one.
    #[error("invalid UPnP response from the router")]
    BadAnswer,
    /// The router has no address on the internet.
    #[error("the router is not connected to the internet")]
    NotConnected,
}

impl From<std::io::Error> for UpnpError {
    fn from(error: std::io::Error) -> Self {
        Self::Http(error.into())
    }
}

/// A router that has answered, with its connected service.
#[derive(Debug)]
pub(super) struct Router {
    service: Service,
    local: IpAddr,
    external: IpAddr,
    egress: Arc<Egress>,
}

/// The address and path of a URL on the router.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Location {
    addr: SocketAddr,
    path: String,
}

/// A service that maps ports.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Service {
    /// The service type, with its version.
    name: String,
    control: Location,
}

impl Router {
    /// Searches for the machine's router until it has answered. If the router's address is known, no other device is contacted. A
    /// description is only fetched from the device that names it.
    pub(super) async fn find(egress: &Arc<Egress>, expected: Option<IpAddr>) -> Result<Self, UpnpError> {
        let local =
            expected.and_then(|gateway| interfaces::source_towards(SocketAddr::new(gateway, SSDP.port())));
        let socket = UdpSocket::bind((local.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), 0)).await?;
        let mut buffer = [0; MAX_ANSWER_LEN];
        loop {
            for target in TARGETS {
                let search = format!(
                    "M-SEARCH * HTTP/1.1\r\nHOST: {SSDP}\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\nST: {target}\r\n\r\n"
                );
                egress.send_to(&SockRef::from(&socket), SSDP, search.as_bytes())?;
            }
            let again = Instant::now() + SEARCH_INTERVAL;
            while let Ok(received) = timeout_at(again, socket.recv_from(&mut buffer)).await {
                // Windows reports here that a router has no such port, or that an answer is too long.
                let Ok((len, from)) = received else { continue };
                let location = std::str::from_utf8(&buffer[..len]).ok().and_then(location);
                let is_it = expected.is_none_or(|expected| expected == from.ip());
                let Some(place) = location.filter(|place| is_it && place.addr.ip() == from.ip()) else {
                    continue;
                };
                return Self::at(egress, &place).await;
            }
        }
    }

    /// Reads the description at a URL, and selects the router's service.
    async fn at(egress: &Arc<Egress>, place: &Location) -> Result<Self, UpnpError> {
        let local = interfaces::source_towards(place.addr).ok_or(UpnpError::Nothing)?;
        let services = services(&get(egress, place).await?, place);
        let is_choice = services.len() > 1;
        // The first service with an external address, unless another one reports that it is connected.
        let mut found = Err(UpnpError::NoService);
        for service in services {
            let external = Ipv4Addr::UNSPECIFIED.into();
            let mut router = Self { service, local, external, egress: Arc::clone(egress) };
            let is_connected = !is_choice || router.is_connected().await;
            match router.learn_external().await {
                Ok(()) if is_connected => return Ok(router),
                Ok(()) if found.is_err() => found = Ok(router),
                Err(error) if found.is_err() => found = Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        found
    }

    /// The router's external address.
    pub(super) fn external(&self) -> IpAddr {
        self.external
    }

    /// Whether this service says that it is connected. "Up" is what some routers say for "Connected".
    async fn is_connected(&self) -> bool {
        let Ok(answer) = self.call("GetStatusInfo", &[]).await else { return false };
        let status = xml::parse(&answer);
        matches!(status.text("NewConnectionStatus"), Some("Connected" | "Up"))
    }

    async fn learn_external(&mut self) -> Result<(), UpnpError> {
        let answer = self.call("GetExternalIPAddress", &[]).await?;
        self.external = external(&answer).ok_or(UpnpError::BadAnswer)?;
        if self.external.is_unspecified() { Err(UpnpError::NotConnected) } else { Ok(()) }
    }

    /// Calls a SOAP action, and returns the body of the response.
    async fn call(&self, action: &str, arguments: &[(&str, &str)]) -> Result<String, UpnpError> {
        let Service { name, control: Location { addr, path } } = &self.service;
        let arguments: String =
            arguments.iter().map(|(name, value)| format!("<{name}>{value}</{name}>")).collect();
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>\
             <u:{action} xmlns:u=\"{name}\">{arguments}</u:{action}></s:Body></s:Envelope>\r\n"
        );
        let request = Request::new(Method::POST, addr, path)
            .http_1_0()
            .header("SOAPAction", format!("\"{name}#{action}\""))
            .header("Content-Type", "text/xml; charset=\"utf-8\"")
            .body(body)
            .close();
        let mut stream = self.egress.connect(*addr).await?;
        let answer = http::exchange(&mut stream, &request).await?;
        let body = answer.text().into_owned();
        if answer.status == 200 {
            return Ok(body);
        }
        let code = xml::parse(&body).text("errorCode").and_then(|code| code.parse().ok());
        Err(UpnpError::Refused(code.unwrap_or(answer.status.as_u16())))
    }
}

async fn get(egress: &Egress, place: &Location) -> Result<String, UpnpError> {
    let Location { addr, path } = place;
    let request = Request::get(addr, path).http_1_0().close();
    let mut stream = egress.connect(*addr).await?;
    let answer = http::exchange(&mut stream, &request).await?;
    if answer.status == 200 { Ok(answer.text().into_owned()) } else { Err(UpnpError::BadAnswer) }
}

/// The description's URL in an answer to a search.
fn location(answer: &str) -> Option<Location> {
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        name.trim().eq_ignore_ascii_case("location").then(|| value.trim().to_owned())
    };
    answer.lines().find_map(header).as_deref().and_then(place)
}

/// Parses a URL whose host is an IP address; names are not looked up for a router.
fn place(url: &str) -> Option<Location> {
    let rest = url.strip_prefix("http://")?;
    let path_at = rest.find('/').unwrap_or(rest.len());
    let (authority, path) = rest.split_at(path_at);
    let server: ServerUrl = format!("http://{authority}").parse().ok()?;
    let addr = server.authority().parse().ok()?;
    let path = if path.is_empty() { "/" } else { path };
    is_path(path).then(|| Location { addr, path: path.to_owned() })
}

/// Whether the text is an absolute path that is safe in a request line.
fn is_path(path: &str) -> bool {
    path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The services that map ports. Each is controlled at the address that the description came from, or it is left out.
fn services(description: &str, from: &Location) -> Vec<Service> {
    let description = xml::parse(description);
    let base = description.text("URLBase").and_then(place).filter(|base| base.addr.ip() == from.addr.ip());
    let base = base.map_or(from.addr, |base| base.addr);
    let control = |url: &str| match place(url) {
        Some(place) => Some(place),
        None if url.contains("://") => None,
        None => {
            let path = if url.starts_with('/') { url.to_owned() } else { format!("/{url}") };
            is_path(&path).then_some(Location { addr: base, path })
        }
    };
    let service = |service: &xml::Element| {
        let name = service.text("serviceType")?;
        let mut known = SERVICES.iter().filter_map(|known| name.strip_prefix(known));
        known.find(|version| version.parse::<u8>().is_ok())?;
        let control = control(service.text("controlURL")?)?;
        (control.addr.ip() == from.addr.ip()).then(|| Service { name: name.to_owned(), control })
    };
    description.all("service").into_iter().filter_map(service).take(MAX_SERVICES).collect()
}

/// The external address in a response to `GetExternalIPAddress`.
fn external(answer: &str) -> Option<IpAddr> {
    xml::parse(answer).text("NewExternalIPAddress")?.parse().ok()
}

/// For fuzzing.
#[cfg(feature = "fuzzing")]
pub(crate) fn upnp_location(answer: &str) -> Option<(SocketAddr, String)> {
    location(answer).map(|place| (place.addr, place.path))
}

/// For fuzzing: the first service.
#[cfg(feature = "fuzzing")]
pub(crate) fn upnp_service(description: &str, from: SocketAddr) -> Option<(String, SocketAddr, String)> {
    let from = Location { addr: from, path: "/".to_owned() };
    let service = services(description, &from).into_iter().next();
    service.map(|Service { name, control }| (name, control.addr, control.path))
}

/// For fuzzing.
#[cfg(feature = "fuzzing")]
pub(crate) fn upnp_external(answer: &str) -> Option<IpAddr> {
    external(answer)
}

#[cfg(test)]
mod tests;
