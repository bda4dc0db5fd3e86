//! Tests of the HTTP requests that open a relay stream or a seed link.

use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_io::http::Method;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

use crate::client::{call, get};
use crate::running::Running;

const BINDING_REQUEST: &[u8] = b"\x00\x01\x00\x00\x21\x12\xa4\x42transaction1";

async fn open(server: &Running, subprotocols: &str) -> Result<WebSocketStream<TcpStream>, Error> {
    let mut request = format!("ws://{}/v1/control", server.info.http).into_client_request()?;
    request.headers_mut().insert("sec-websocket-protocol", subprotocols.parse().unwrap());
    Ok(client_async(request, TcpStream::connect(server.info.http).await?).await?.0)
}

#[tokio::test]
async fn the_relay_is_selected_from_a_list_and_closes_with_a_reason() {
    let (server, _dir) = Running::fresh(&[]).await;

    for subprotocols in ["turn, x", "x, turn"] {
        let mut socket = open(&server, subprotocols).await.unwrap();
        socket.send(Message::binary(BINDING_REQUEST)).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap().into_data()[..2], [1, 1]);

        socket.send(Message::binary(vec![0xff; 20])).await.unwrap();
        let last = socket.next().await.unwrap().unwrap();
        let Message::Close(Some(frame)) = last else { panic!("expected a close frame: {last:?}") };
        assert_eq!(frame.code, CloseCode::Normal);
        assert_eq!(frame.reason.as_str(), "the relay closed the connection");
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_relay_client_over_its_limit_gets_an_http_error() {
    let (server, _dir) = Running::fresh(&["--limit-rest", "4294967295/24h"]).await;
    let post = |step| call(Method::POST, &format!("/v1/control/relay/{step}"));

    // A session may expire at any time, so the limit is filled until both transports are rejected.
    for _ in 0..4096 {
        let reply = post("open").send(server.info.http).await;
        if reply.status.is_success() {
            // A first message extends the time for which the relay keeps the connection.
            let request = post("send").header("meetpoint-channel", &reply.text).body(BINDING_REQUEST);
            request.send(server.info.http).await;
            continue;
        }

        reply.assert_problem(503, "overloaded");
        assert!(reply.text.contains("too many relay connections"), "{reply:?}");
        if let Err(Error::Http(response)) = open(&server, "turn").await {
            assert_eq!(response.status(), 503);
            return server.stop().await.unwrap();
        }
    }
    panic!("the limit was never reported");
}

#[tokio::test]
async fn a_seed_link_is_only_opened_on_request() {
    let (server, _dir) = Running::fresh(&[]).await;
    let link = || get("/v1/clusters/default/seed-link");

    for request in [link(), link().header("upgrade", "websocket")] {
        let reply = request.send(server.info.http).await;
        reply.assert_problem(426, "upgrade_required");
        assert_eq!(reply.header("upgrade"), "meetpoint-seed/1");
    }
    server.stop().await.unwrap();
}
