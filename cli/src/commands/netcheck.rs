//! Implements `meetpoint netcheck`, which probes the local network the same way a node does, but
//! without joining a cluster.
//!
//! The command only sends packets to the specified servers and to the local router. It checks
//! whether the router supports port mapping but never creates a mapping.

mod report;
mod stun;

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use meetpoint::{
    Fingerprint, OpenError, ServerUrl, examine_server, nat_behavior, open_pinned_stream, port_mapping,
};
use meetpoint_io::proxy::Variables;
use meetpoint_proto::addr::is_public;
use meetpoint_proto::wire::StunServer;
use meetpoint_proto::{JoinToken, NatBehavior};
use serde_json::Value;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::args::{CredentialArgs, JoinArgs, NetcheckArgs, ServerArgs};
use crate::commands::operator::client::{Access, Client};
use crate::exit::Failure;
use crate::join;
use crate::join::stored_login::Login;
use crate::output;
use report::{Findings, Reached, ServerFindings};
use stun::BindingResponse;

/// Timeout of a connection to a server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The STUN port of a server whose status does not name it.
const DEFAULT_PORT: u16 = 3478;
/// The alternate STUN port of such a server.
const DEFAULT_ALT_PORT: u16 = 3479;
/// The port of STUN over TLS of such a server.
const DEFAULT_TLS_PORT: u16 = 5349;
/// A global address, to find out whether this machine has a route to the IPv6 internet. Nothing is sent.
const SOMEWHERE_IPV6: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2000, 0, 0, 0, 0, 0, 0, 1));

const DEFAULT_CLUSTER: &str = "default";

/// The results of testing one server.
struct ServerProbe {
    findings: ServerFindings,
    local: Option<IpAddr>,
    /// The answer of STUN over UDP.
    seen: Option<(SocketAddr, BindingResponse)>,
}

/// Examines the network, and prints the findings.
pub(crate) async fn run(args: NetcheckArgs) -> Result<(), Failure> {
    let login = login(&args)?;
    let ports = async { Ok(port_mapping().await.ok()) };
    let ((asked, behavior), ports) = tokio::try_join!(ask_servers(&login), ports)?;
    let seen = asked.iter().find_map(|asked| asked.seen);
    let local = seen.and_then(|(server, _)| local_ip(server).ok());
    let findings = Findings {
        local: local.or_else(|| asked.iter().find_map(|asked| asked.local)),
        mapped: seen.map(|(_, answer)| answer.mapped),
        behavior,
        has_ipv6: local_ip(SocketAddr::new(SOMEWHERE_IPV6, DEFAULT_PORT)).is_ok(),
        servers: asked.into_iter().map(|asked| asked.findings).collect(),
        ports,
        cluster: login.cluster.unwrap_or_else(|| DEFAULT_CLUSTER.to_owned()),
    };
    let printed = output::print(if args.json { findings.json().to_string() } else { findings.text() });
    if findings.any_answer() { printed } else { Err(Failure::no_server("no server responded")) }
}

/// The servers to test with, as other commands would join there.
fn login(args: &NetcheckArgs) -> Result<Login, Failure> {
    if let Some(Err(error)) = args.join_token.as_deref().map(str::parse::<JoinToken>) {
        return Err(Failure::usage(error));
    }
    let right = CredentialArgs {
        join_token: args.join_token.clone(),
        join_token_file: PathBuf::new(),
        fingerprints: Vec::new(),
        insecure_http: args.insecure_http,
        cluster: None,
    };
    let mut login = join::known(&JoinArgs { rendezvous: args.rendezvous.clone(), right })?;
    // An explicit fingerprint takes precedence over that of a token.
    if let Some(fingerprint) = args.fingerprint {
        (login.join_token, login.fingerprints) = (None, vec![fingerprint]);
    }
    Ok(login)
}

/// Tests each server, and measures the NAT with the first one that answers over UDP.
async fn ask_servers(login: &Login) -> Result<(Vec<ServerProbe>, Option<NatBehavior>), Failure> {
    let mut asked = Vec::new();
    for url in &login.rendezvous {
        let server: ServerUrl =
            url.parse().map_err(|error| Failure::usage(format!("invalid --server {url}: {error}")))?;
        asked.push(ask(url, &server, login).await?);
    }

    let behavior = match asked.iter_mut().find_map(|asked| Some((asked.seen?, &mut asked.findings))) {
        Some(((primary, response), findings)) => {
            nat_behavior(stun_server(primary, &response, findings).await).await.map_err(Failure::failed)?
        }
        None => None,
    };
    Ok((asked, behavior))
}

async fn ask(url: &str, server: &ServerUrl, login: &Login) -> Result<ServerProbe, Failure> {
    let pin = login.pins().first().copied();
    let authority = server.authority();
    let host = authority.rsplit_once(':').map_or(authority.as_str(), |(host, _)| host);
    let is_tls = pin.is_some() || url.starts_with("https");
    let proxy = Variables::of_process().proxy_for(host.trim_matches(['[', ']']), is_tls).ok().flatten();
    let mut addrs: Vec<SocketAddr> = match lookup_host(server.authority()).await {
        Ok(addrs) => addrs.collect(),
        Err(_) if proxy.is_some() => Vec::new(),
        Err(error) => return Err(Failure::no_server(format!("failed to resolve {url}: {error}"))),
    };
    let mut obstacles = Vec::new();
    let (control, local, translated) = reach(server, pin, &addrs, proxy.is_some()).await;
    if let Some(translated) = translated {
        obstacles.push(format!(
            "this machine is IPv6-only and reaches the server through NAT64 at {}",
            translated.ip()
        ));
        addrs = vec![translated];
    }
    let status = match &control {
        Ok(_) => status(url, login).await,
        Err(_) => Err("no connection".to_owned()),
    };
    let [udp_port, tcp_port, tls_port] = ports(status.as_ref().ok());
    let by_family = |ipv4: bool| addrs.iter().find(|addr| addr.is_ipv4() == ipv4).map(|addr| addr.ip());
    let (mut udp, mut seen) = ([None, None], None);
    for (at, ip) in [by_family(true), by_family(false)].into_iter().enumerate() {
        let (Some(ip), Some(port)) = (ip, udp_port) else { continue };
        let to = SocketAddr::new(ip, port);
        let answer = stun::by_udp(to, 0).await;
        if status.is_ok() && local_ip(to).is_ok() {
            obstacles.extend(udp_obstacle(to, answer.is_ok()).await);
        }
        seen = seen.or(answer.as_ref().ok().map(|answer| (to, *answer)));
        udp[at] = Some(answer.map(|answer| answer.rtt).map_err(|error| error.to_string()));
    }
    let stream = async |scheme: &str, port: Option<u16>| match port {
        Some(port) => Some(by_stream(&format!("{scheme}://{host}:{port}"), pin).await),
        None => None,
    };
    let findings = ServerFindings {
        url: url.to_owned(),
        proxy: proxy.map(|proxy| proxy.to_string()),
        control,
        status,
        udp,
        obstacles,
        tcp: stream("http", tcp_port).await,
        tls: stream("https", tls_port).await,
    };
    Ok(ServerProbe { findings, local, seen })
}

async fn connect(addrs: &[SocketAddr]) -> io::Result<(Duration, IpAddr)> {
    let mut last = io::Error::other("the host name did not resolve to any address");
    for addr in addrs {
        let started = Instant::now();
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(addr)).await {
            Ok(Ok(stream)) => return Ok((started.elapsed(), stream.local_addr()?.ip())),
            Ok(Err(error)) => last = error,
            Err(_) => last = io::Error::new(io::ErrorKind::TimedOut, "no response"),
        }
    }
    Err(last)
}

/// Connects directly, and as a node does. Returns the outcome, the local address, and the server's address behind NAT64.
async fn reach(
    server: &ServerUrl,
    pin: Option<Fingerprint>,
    addrs: &[SocketAddr],
    has_proxy: bool,
) -> (Reached, Option<IpAddr>, Option<SocketAddr>) {
    let started = Instant::now();
    let as_node =
        async { examine_server(server, pin).await.map(|translated| (started.elapsed(), translated)) };
    match tokio::join!(connect(addrs), as_node) {
        (_, Err(error @ (OpenError::CaptivePortal { .. } | OpenError::NoIpv4 { .. }))) => {
            (Err(error.to_string()), None, None)
        }
        (Ok((rtt, local)), as_node) => {
            (Ok(rtt), Some(local), as_node.ok().and_then(|(_, translated)| translated))
        }
        (Err(_), Ok((elapsed, translated))) => (Ok(elapsed), None, translated),
        (Err(_), Err(error)) if has_proxy => (Err(error.to_string()), None, None),
        (Err(error), Err(_)) => (Err(error.to_string()), None, None),
    }
}

/// The reason why UDP to a server that runs would carry no data.
async fn udp_obstacle(to: SocketAddr, has_answered: bool) -> Option<String> {
    if !has_answered {
        return Some(format!(
            "no UDP response from {to}; to enable direct paths, allow UDP traffic through the \
             firewalls at both ends"
        ));
    }
    let is_dropped = stun::by_udp(to, stun::FULL_PACKET_LEN).await.is_err();
    is_dropped.then(|| {
        format!("1,200-byte UDP packets are not reaching {to}; increase the MTU to enable direct paths")
    })
}

/// The server's public status.
async fn status(url: &str, login: &Login) -> Result<Value, String> {
    let server = ServerArgs {
        server: Some(url.to_owned()),
        admin_token_file: PathBuf::new(),
        viewer_token_file: None,
        fingerprint: None,
        insecure_http: login.insecure_http,
        json: true,
    };
    let client = Client::new(&server, Access::Public).map_err(|failure| failure.message().to_owned())?;
    client
        .with_pins(login.server_pins())
        .get("/v1/status")
        .await
        .map_err(|failure| failure.message().to_owned())
}

/// The ports of STUN over UDP, TCP and TLS: from the server's status, else the defaults.
fn ports(status: Option<&Value>) -> [Option<u16>; 3] {
    let Some(stun) = status.map(|status| &status["stun"]).filter(|stun| stun.is_object()) else {
        return [Some(DEFAULT_PORT), Some(DEFAULT_PORT), Some(DEFAULT_TLS_PORT)];
    };
    ["udp", "tcp", "tls"].map(|kind| u16::try_from(stun[kind].as_u64()?).ok())
}

/// A Binding over TCP or TLS. It contains no secrets, so plain TCP is allowed.
async fn by_stream(url: &str, pin: Option<Fingerprint>) -> Reached {
    let server: ServerUrl = url.parse().map_err(|error: meetpoint::UrlError| error.to_string())?;
    let pins = pin.filter(|_| url.starts_with("https")).into_iter().collect();
    let stream = timeout(CONNECT_TIMEOUT, open_pinned_stream(&server, &pins, true)).await;
    let stream = stream.map_err(|_| "no response".to_owned())?.map_err(|error| match error {
        OpenError::PinMismatch { .. } => {
            "not tested: the certificate is not the server's, which is normal for a remote seed".to_owned()
        }
        error => error.to_string(),
    })?;
    stun::by_stream(stream).await.map(|answer| answer.rtt).map_err(|error| error.to_string())
}

/// Returns the addresses to measure the NAT with, and records what prevents a measurement.
async fn stun_server(
    primary: SocketAddr,
    response: &BindingResponse,
    findings: &mut ServerFindings,
) -> StunServer {
    let mapped = response.mapped.ip();
    if is_public(primary.ip()) && !is_public(mapped) && local_ip(primary).ok() != Some(mapped) {
        findings.obstacles.push(format!(
            "the server sees this machine as {mapped}; unless both are behind the same router, a proxy in \
             front of the server is rewriting source addresses, which prevents direct paths"
        ));
    }

    // Only a server with two addresses sends OTHER-ADDRESS (RFC 5780, section 6).
    let listed = findings.status.as_ref().ok().and_then(|status| status["stun"]["udp_alt"].as_u64());
    let listed = listed.and_then(|port| u16::try_from(port).ok());
    let port = response.other.map(|other| other.port()).or(listed).unwrap_or(DEFAULT_ALT_PORT);

    let to = SocketAddr::new(primary.ip(), port);
    let responds = stun::by_udp(to, 0).await.is_ok();
    if !responds {
        findings.obstacles.push(format!(
            "no UDP response from {to}; to let nodes detect their NAT type, allow this port through the \
             firewalls at both ends"
        ));
    }

    StunServer {
        primary,
        alternate: response.other.map(|other| other.ip()).filter(|ip| *ip != primary.ip()),
        alternate_port: (responds && to != primary).then_some(port),
    }
}

/// The address from which this machine would send to `to`. Nothing is sent.
fn local_ip(to: SocketAddr) -> io::Result<IpAddr> {
    let any: SocketAddr = match to {
        SocketAddr::V4(_) => ([0, 0, 0, 0], 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = std::net::UdpSocket::bind(any)?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}
