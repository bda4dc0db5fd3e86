//! Compatibility with the first releases, which speak `offers/1`: a stream's bytes without framing. Nodes of the SDK play their part
//! here.

use std::io::{Read as _, Write as _};

use meetpoint::{Node, RecvStream, SendStream};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::{fails, started};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{Cluster, backwards, serve};

const FILM: &str = "a film";

async fn join(cluster: &Cluster) -> Node {
    let builder = Node::builder(cluster.server.url()).name("former").join_token(cluster.server.join_token());
    builder.start().await.expect("it joins")
}

/// Sends a message with a length prefix: two bytes for requests and responses, four for the messages about files.
async fn say<const LENGTH_LEN: usize>(send: &mut SendStream, value: Value) {
    let text = value.to_string();
    let len = u32::try_from(text.len()).expect("it is short").to_be_bytes();
    send.write_all(&[&len[4 - LENGTH_LEN..], text.as_bytes()].concat()).await.expect("it reads");
}

async fn hear<const LENGTH_LEN: usize>(recv: &mut RecvStream) -> Value {
    let mut len = [0; 4];
    recv.read_exact(&mut len[4 - LENGTH_LEN..]).await.expect("a length");
    let mut text = vec![0; u32::from_be_bytes(len) as usize];
    recv.read_exact(&mut text).await.expect("a text");
    serde_json::from_slice(&text).expect("JSON")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_client_uses_todays_offers() {
    let cluster = Cluster::start();
    // A web server that refuses an upload, and closes without having read it.
    let refusing = serve(|mut stream| {
        stream.read_exact(&mut [0]).expect("the beginning");
        stream.write_all(b"413").expect("it is read");
    });
    let offers = format!("back={},web={refusing}", serve(backwards));
    let _home = cluster.up("home", &["--offer", &offers]);
    let former = join(&cluster).await;
    let offers = former.protocol("offers/1").expect("a protocol");
    let home = offers.connect_when_present("home").await.expect("a connection");
    let (mut send, mut recv) = home.open_bi().await.expect("a stream");
    say::<2>(&mut send, json!({"open": "back"})).await;
    send.write_all(b"early").await.expect("it reads");
    send.finish().expect("it ends");
    assert_eq!(hear::<2>(&mut recv).await, json!("opened"));
    assert_eq!(recv.read_to_end(100).await.expect("an answer"), b"ylrae");

    let (mut send, mut recv) = home.open_bi().await.expect("a stream");
    say::<2>(&mut send, json!({"open": "web"})).await;
    send.write_all(b"an upload").await.expect("it reads");
    assert_eq!(hear::<2>(&mut recv).await, json!("opened"));
    let mut answer = [0; 3];
    recv.read_exact(&mut answer).await.expect("an answer");
    assert_eq!(&answer, b"413");
    assert!(recv.read_to_end(100).await.is_err(), "that is no regular end");
}

/// Answers as `meetpoint up` of the first release does.
async fn answer(mut send: SendStream, mut recv: RecvStream) {
    let question = hear::<2>(&mut recv).await;
    if question == json!({"open": "back"}) {
        say::<2>(&mut send, json!("opened")).await;
        let mut text = recv.read_to_end(100).await.expect("a text");
        text.reverse();
        send.write_all(&text).await.expect("it reads");
    } else if question == json!("files") {
        say::<2>(&mut send, json!("opened")).await;
        let files = hear::<4>(&mut recv).await;
        assert_eq!((&files[0]["path"], &files[0]["len"]), (&json!(["film.mp4"]), &json!(FILM.len())));
        say::<4>(&mut send, json!({"known": [{"len": 0, "sha256": vec![0; 32]}]})).await;
        // The file's offset, its bytes, and its SHA-256.
        let mut file = [0; 8 + FILM.len() + 32];
        recv.read_exact(&mut file).await.expect("the file");
        assert_eq!(&file[8..][..FILM.len()], FILM.as_bytes());
        say::<4>(&mut send, json!("received")).await;
    } else if question["open"].is_string() {
        say::<2>(&mut send, json!({"refused": "former offers no such thing, but back"})).await;
    }
    // Any other question ends the stream.
}

#[tokio::test(flavor = "multi_thread")]
async fn todays_commands_reach_a_released_machine_and_send_it_files() {
    let cluster = Cluster::start();
    let former = join(&cluster).await;
    let offers = former.protocol("offers/1").expect("a protocol");
    let serving = tokio::spawn(async move {
        while let Some(connection) = offers.accept().await {
            while let Ok((send, recv)) = connection.accept_bi().await {
                answer(send, recv).await;
            }
        }
    });
    let film = cluster.data.path().join("film.mp4");
    std::fs::write(&film, FILM).expect("a file");
    let film = film.display().to_string();
    for (args, said) in
        [(&["pipe", "former:back"][..], "ylrae"), (&["send", &film, "former"], "sent 1 file (")]
    {
        let output = block_in_place(|| cluster.run(args, b"early"));
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        assert!(output.stdout.starts_with(said.as_bytes()), "{}", String::from_utf8_lossy(&output.stdout));
    }
    let empty = tempfile::tempdir().expect("a directory");
    let mut send = cluster.command(&["send", &empty.path().display().to_string(), &film, "former"]);
    block_in_place(|| {
        fails(&mut send, "empty directories; upgrade it\nmeetpoint: failed to send 1 of 2 files");
    });
    let mut proxy = cluster.command(&["proxy", "--listen", "127.0.0.1:0", "--via", "former"]);
    block_in_place(|| {
        started(&mut proxy, "internet traffic goes through").expect_log("runs an older build", STEP_TIMEOUT)
    })
    .expect("a warning");
    serving.abort();
}
