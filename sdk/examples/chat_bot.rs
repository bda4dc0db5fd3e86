//! The native node of the chat in `sdk/js/example`. It responds to messages and sends files back.
//!
//! `sdk/js/example/run` starts one of these nodes, and prints the command for starting more.

use std::error::Error;
use std::io;

use meetpoint::{Node, Stream};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// Longer lines are split, so that a peer cannot use up this node's memory.
const MAX_LINE_BYTES: u64 = 8 * 1024;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [url, token_file, name] = args.as_slice() else {
        return Err("usage: chat_bot URL JOIN-TOKEN-FILE NAME".into());
    };

    let token = std::fs::read_to_string(token_file)?;
    let node = Node::builder(url).name(name).join_token(token).start().await?;
    let chats = node.listen("chat")?;
    let files = node.listen("file")?;
    let _lobby = node.room("lobby").await?;
    println!("{name} is in the lobby");

    loop {
        tokio::select! {
            accepted = chats.accept() => tokio::spawn(chat(accepted?.0)),
            accepted = files.accept() => tokio::spawn(send_back(node.clone(), accepted?.0)),
        };
    }
}

/// Greets a page, and then responds to each of its messages.
async fn chat(stream: Stream) -> io::Result<()> {
    let user = stream.peer().owner.unwrap_or_default();
    let mut stream = BufReader::new(stream);
    let mut response = format!("Hello, {user}! I am a Rust program. Send me a message or a file.\n");

    loop {
        stream.write_all(response.as_bytes()).await?;

        let mut line = String::new();
        if (&mut stream).take(MAX_LINE_BYTES).read_line(&mut line).await? == 0 {
            return Ok(());
        }

        let path = stream.get_ref().connection().path().borrow().kind;
        response = format!("I received “{}” over a {} path.\n", line.trim_end(), path.as_str());
    }
}

/// Dials the page that is sending a file, and returns the file while it arrives.
async fn send_back(node: Node, mut incoming: Stream) -> io::Result<()> {
    let mut outgoing = node.dial(incoming.peer().id, "file").await?;
    tokio::io::copy(&mut incoming, &mut outgoing).await?;
    outgoing.shutdown().await
}
