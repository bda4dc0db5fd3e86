//! The socket against a client of `tokio-tungstenite`.

use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _};
use tokio::io::{AsyncWriteExt as _, duplex};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;

use super::{Data, Message, OpCode, Role, Socket};

#[tokio::test]
async fn fragments_around_a_ping_arrive_whole_and_no_buffer_stays() {
    // Even the headers arrive in pieces.
    let (near, far) = duplex(3);
    let socket = Socket::new(near);
    let long = "x".repeat(2000);
    let client = async {
        let mut client = WebSocketStream::from_raw_socket(far, Role::Client, None).await;
        let first = Frame::message(long.clone(), OpCode::Data(Data::Text), false);
        client.send(Message::Frame(first)).await.unwrap();
        client.send(Message::Ping("now".into())).await.unwrap();
        assert_eq!(client.next().await.unwrap().unwrap(), Message::Pong("now".into()));
        let last = Frame::message("end", OpCode::Data(Data::Continue), true);
        client.send(Message::Frame(last)).await.unwrap();
        assert_eq!(client.next().await.unwrap().unwrap(), Message::text(format!("{long}end")));
        assert!(client.next().await.unwrap().unwrap().is_close());
    };
    let echo = async {
        assert!(socket.receive().await.unwrap().is_ping());
        socket.push(socket.receive().await.unwrap().to_text().unwrap());
        socket.push_close();
        socket.flush().await.unwrap();
    };
    tokio::join!(client, echo);
    let state = socket.0.lock();
    assert_eq!(state.received.bytes.capacity() + state.unsent.bytes.capacity(), 0);
    assert!(state.fragments.is_none());
}

#[tokio::test]
async fn pongs_do_not_pile_up() {
    let (near, mut far) = duplex(100);
    let socket = Socket::new(near);
    socket.push(&"x".repeat(100));
    far.write_all(&[0x89_u8, 0x80, 0, 0, 0, 0].repeat(2)).await.unwrap();
    assert!(socket.receive().await.unwrap().is_ping());
    assert!(socket.receive().now_or_never().is_none());
}
