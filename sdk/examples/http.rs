//! Serves HTTP between two nodes, using an axum router and a hyper client.
//!
//! Comments mark the lines that differ from a regular TCP setup. Set `MEETPOINT_URL` and
//! `MEETPOINT_JOIN_TOKEN` on two machines, then run one of these commands on each:
//!
//! ```text
//! cargo run --example http -- bob
//! cargo run --example http -- alice http://bob/
//! ```

use std::env;
use std::error::Error;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::routing::get;
use http_body_util::BodyExt as _;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use meetpoint::{Node, PeerIdentity, ServerState};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let name = args.next().ok_or("usage: http NAME [URI]")?;
    let builder = Node::builder(env::var("MEETPOINT_URL")?).name(name);
    let node = builder.join_token(env::var("MEETPOINT_JOIN_TOKEN")?).start().await?;
    match args.next() {
        Some(uri) => fetch(&node, &uri).await?,
        None => serve(&node).await?,
    }

    // The node also shuts down if the server rejects it.
    if let ServerState::Ended { reason } = &node.state().borrow().server {
        return Err(reason.as_str().into());
    }
    node.leave().await;
    Ok(())
}

async fn serve(node: &Node) -> std::io::Result<()> {
    let router = Router::new().route("/", get(greet));
    let listener = node.listen("web")?; // Instead of TcpListener::bind.
    println!("serving http://{}/", node.name());
    let service = router.into_make_service_with_connect_info::<PeerIdentity>(); // Instead of SocketAddr.

    // Requests in flight finish before `main` calls `leave`.
    let ended = node.ended();
    let stop = async {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            () = ended => {}
        }
    };
    axum::serve(listener, service).with_graceful_shutdown(stop).await
}

async fn greet(ConnectInfo(peer): ConnectInfo<PeerIdentity>) -> String {
    format!("hello, {}", peer.name)
}

async fn fetch(node: &Node, uri: &str) -> Result<(), Box<dyn Error>> {
    let connector = node.connector("web"); // Instead of HttpConnector::new.
    let client: Client<_, String> = Client::builder(TokioExecutor::new()).build(connector);
    let body = client.get(uri.parse()?).await?.collect().await?.to_bytes();
    println!("{}", String::from_utf8_lossy(&body));
    Ok(())
}
