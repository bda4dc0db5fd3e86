//! The native node of the chat in `sdk/js/example`. It responds to messages and sends files back.
//!
//! `sdk/js/example/run` starts one of these nodes, and prints the command for starting more.

use std::error::Error;

use meetpoint::messages::Channel;
use meetpoint::{Connection, Node, Protocol, Room, ServerState};
use tokio::io;

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Outcome {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [url, token_file, name] = args.as_slice() else {
        return Err("usage: chat_bot URL JOIN-TOKEN-FILE NAME".into());
    };

    let token = std::fs::read_to_string(token_file)?;
    let node = Node::builder(url).name(name).join_token(token).start().await?;
    tokio::spawn(serve_files(node.protocol("file")?));
    tokio::spawn(serve_paths(node.protocol("path")?));

    let mut lobby = node.room("lobby").await?;
    let chat = lobby.channel("chat")?;
    println!("{name} is in the lobby");
    let outcome = respond(&mut lobby, &chat).await;

    if let ServerState::Ended { reason } = &node.state().borrow().server {
        return Err(reason.as_str().into());
    }
    outcome
}

/// Greets each page, and responds to its messages.
async fn respond(lobby: &mut Room, chat: &Channel) -> Outcome {
    loop {
        let sent = tokio::select! {
            member = lobby.next_joined() => {
                // Only pages have an owner. Two bots would respond to each other forever.
                let member = member?;
                let Some(user) = &member.owner else { continue };
                let greeting = format!("Hello, {user}! I am a Rust program. Send me a message or a file.");
                chat.send(&member, greeting).await
            }
            message = chat.recv() => {
                let message = message?;
                let Some(text) = message.data.as_text() else { continue };
                chat.send(&message.from, format!("I received “{text:.200}”.")).await
            }
            Some(missed) = chat.missed() => {
                eprintln!("{missed}");
                continue;
            }
        };

        if let Err(error) = sent {
            eprintln!("{error}");
        }
    }
}

async fn serve_files(files: Protocol) {
    while let Some(incoming) = files.accept().await {
        let files = files.clone();
        tokio::spawn(async move {
            if let Err(error) = send_back(&files, &incoming).await {
                eprintln!("failed to return a file: {error}");
            }
        });
    }
}

/// Returns a file while it arrives. `sdk/js/example/public/files.js` describes the two streams.
async fn send_back(files: &Protocol, incoming: &Connection) -> Outcome {
    let outgoing = files.connect(incoming.peer()).await?;
    io::copy(&mut incoming.accept_uni().await?, &mut outgoing.open_uni().await?).await?;

    let (send, recv) = incoming.accept_bi().await?;
    let mut upload = io::join(recv, send);
    let (send, recv) = outgoing.open_bi().await?;
    let mut download = io::join(recv, send);
    io::copy_bidirectional(&mut upload, &mut download).await?;
    Ok(())
}

/// Holds the idle connections from which pages read their path to this node.
async fn serve_paths(paths: Protocol) {
    while let Some(connection) = paths.accept().await {
        tokio::spawn(async move { connection.closed().await });
    }
}
