//! A byte stream over iroh with its default transport settings, and a relay of its own.
//!
//! `relay ADDRESS` serves at a TCP and UDP port. `offer RELAY PORT` connects each stream to a local port. `pipe RELAY` connects standard input
//! and output to that offer.
//!
//! `hub` and `mesh-member` run the commands of those benchmarks, using the relay at the address in
//! `BENCH_RELAY`.

mod hub;
mod mesh;

use std::net::{Ipv4Addr, SocketAddr};

use iroh::endpoint::{Incoming, presets};
use iroh::{Endpoint, EndpointAddr, RelayMode, RelayUrl, SecretKey};
use iroh_relay::server::{self, CertConfig, QuicConfig, Server, ServerConfig, TlsConfig};
use iroh_relay::tls::CaTlsConfig;
use iroh_relay::{RelayConfig, RelayQuicConfig};
use tokio::io::{copy_bidirectional_with_sizes, join, stdin, stdout};
use tokio::net::TcpStream;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PROTOCOL: &[u8] = b"bench";
const OFFER_KEY: [u8; 32] = [1; 32];
const BUFFER_LEN: usize = 64 << 10;

#[tokio::main]
async fn main() -> Outcome {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<&str>>()[..] {
        ["relay", address] => relay(address.parse()?).await,
        ["offer", relay, port] => offer(relay.parse()?, port.parse()?).await,
        ["pipe", relay] => pipe(relay.parse()?).await,
        ["hub"] => hub::workload::run().await,
        ["mesh-member"] => mesh::workload::run().await,
        _ => Err("expected `relay ADDRESS`, `offer RELAY PORT`, `pipe RELAY`, `hub` or `mesh-member`".into()),
    }
}

async fn relay(address: SocketAddr) -> Outcome {
    let (_, server_config) = server::testing::self_signed_tls_certs_and_config();
    let mut relay = server::RelayConfig::new((address.ip(), 80));
    relay.tls = Some(TlsConfig::new(address, CertConfig::Manual { server_config }));
    let mut config = ServerConfig::default();
    config.relay = Some(relay);
    config.quic = Some(QuicConfig::new(address));
    let _server = Server::spawn(config).await?;
    println!("ready");
    std::future::pending().await
}

async fn bind(relay: SocketAddr, key: SecretKey) -> Outcome<(Endpoint, RelayUrl)> {
    let url: RelayUrl = format!("https://{relay}").parse()?;
    let relay = RelayConfig::new(url.clone(), Some(RelayQuicConfig::new(relay.port())));
    let builder = Endpoint::builder(presets::Minimal)
        .secret_key(key)
        .alpns(vec![PROTOCOL.to_vec()])
        .relay_mode(RelayMode::Custom(relay.into()))
        .ca_tls_config(CaTlsConfig::insecure_skip_verify())
        .proxy_from_env();
    Ok((builder.bind().await?, url))
}

async fn offer(relay: SocketAddr, port: u16) -> Outcome {
    let (endpoint, _) = bind(relay, SecretKey::from_bytes(&OFFER_KEY)).await?;
    endpoint.online().await;
    println!("ready");
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(forward(incoming, port));
    }
    Ok(())
}

async fn forward(incoming: Incoming, port: u16) -> Outcome {
    let (send, recv) = incoming.await?.accept_bi().await?;
    let mut service = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    copy_bidirectional_with_sizes(&mut service, &mut join(recv, send), BUFFER_LEN, BUFFER_LEN).await?;
    Ok(())
}

async fn pipe(relay: SocketAddr) -> Outcome {
    let (endpoint, url) = bind(relay, SecretKey::generate()).await?;
    let peer = EndpointAddr::new(SecretKey::from_bytes(&OFFER_KEY).public()).with_relay_url(url);
    let (send, recv) = endpoint.connect(peer, PROTOCOL).await?.open_bi().await?;
    let mut terminal = join(stdin(), stdout());
    copy_bidirectional_with_sizes(&mut terminal, &mut join(recv, send), BUFFER_LEN, BUFFER_LEN).await?;
    Ok(())
}
