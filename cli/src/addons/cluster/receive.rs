//! `meetpoint cluster receive`: messages and requests for a shell or a program.
//!
//! The sender gets its acknowledgement when the message is printed here, or when the handling program has read it. Until then the member
//! keeps the message for the next receiver.

#[cfg_attr(unix, path = "receive/unix.rs")]
#[cfg_attr(windows, path = "receive/windows.rs")]
mod system;

use std::io;
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus, Stdio};

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::messages::{listen, payload_of, print_message};
use super::socket::Socket;
use crate::args::ReceiveArgs;
use crate::exit::Failure;
use crate::output;

/// Bytes read at once.
const CHUNK_LEN: usize = 64 << 10;

/// `meetpoint cluster receive`.
pub(super) async fn receive(args: ReceiveArgs) -> Result<(), Failure> {
    let answers = !args.command.is_empty();
    let path = format!("/receive?name={}&answers={answers}&confirms=true", segment(&args.name));
    let mut drains = JoinSet::new();
    let handle = async |socket: &Socket, message: Value| match args.command.as_slice() {
        [] => {
            print_message(&args.listen, &message)?;
            confirm(socket, &message).await
        }
        [program, words @ ..] => {
            let mut program = Command::new(program);
            program.args(words);
            answer(socket, &message, program, &mut drains).await
        }
    };
    listen(&args.listen, &path, handle).await
}

/// Acknowledges a message to its sender.
async fn confirm(socket: &Socket, message: &Value) -> Result<(), Failure> {
    // A member of an earlier release has acknowledged it already.
    if message["message"].is_u64() {
        socket.call(Method::POST, &format!("/taken?message={}", message["message"]), "").await?;
    }
    Ok(())
}

/// Runs a program for a message: the payload is its input, and its output answers a request. If it fails, so does the request.
///
/// Children of the program may keep its output open and go on printing. That is no part of the answer, but a task in `drains` reads it,
/// because they would fail on a closed pipe.
async fn answer(
    socket: &Socket,
    message: &Value,
    mut program: Command,
    drains: &mut JoinSet<io::Result<u64>>,
) -> Result<(), Failure> {
    let is_request = message["request"].is_u64();
    program.env("MEETPOINT_FROM", message["from"].as_str().unwrap_or_default());
    program.stdin(Stdio::piped()).stdout(if is_request { Stdio::piped() } else { Stdio::inherit() });
    let name = program.get_program().to_string_lossy().into_owned();
    let failed = |error: io::Error| Failure::usage(format!("failed to run {name}: {error}"));
    let mut child = program.spawn().map_err(failed)?;
    let (input, printed) = (child.stdin.take(), child.stdout.take());
    let ended = CancellationToken::new();
    let printed = AbortOnDropHandle::new(tokio::spawn(read_until(ended.clone(), printed)));
    let mut waiting = tokio::task::spawn_blocking(move || child.wait());
    // The program may exit without reading all input, and leave the pipe to one of its children.
    let early = tokio::select! {
        _ = write(input, payload_of(message)) => None,
        status = &mut waiting => Some(status),
    };
    confirm(socket, message).await?;
    let status = match early {
        Some(status) => status,
        None => waiting.await,
    };
    let status: ExitStatus = status.map_err(Failure::failed)?.map_err(failed)?;
    ended.cancel();
    let (printed, open_pipe) = printed.await.map_err(Failure::failed)?.map_err(failed)?;
    if let Some(mut pipe) = open_pipe {
        while drains.try_join_next().is_some() {}
        drains.spawn(async move { tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await });
    }
    if !status.success() {
        output::warn(format_args!("{name} failed: {status}"));
    }
    if is_request {
        let path = format!("/answer?request={}", message["request"]);
        let method = if status.success() { Method::POST } else { Method::DELETE };
        if let Err(failure) = socket.call(method, &path, printed).await {
            output::warn(failure.message());
        }
    }
    Ok(())
}

async fn write(input: Option<ChildStdin>, payload: Vec<u8>) -> io::Result<()> {
    let Some(input) = input else { return Ok(()) };
    let mut input = system::writer(input)?;
    input.write_all(&payload).await?;
    input.flush().await
}

/// Reads a program's output until it has ended. Also returns the pipe if one of its children keeps that open.
async fn read_until(
    ended: CancellationToken,
    printed: Option<ChildStdout>,
) -> io::Result<(Vec<u8>, Option<system::Reader>)> {
    let Some(printed) = printed else { return Ok((Vec::new(), None)) };
    let (mut pipe, mut text) = (system::reader(printed)?, Vec::new());
    let all = async {
        text.reserve(CHUNK_LEN);
        while pipe.read_buf(&mut text).await? > 0 {
            text.reserve(CHUNK_LEN);
        }
        Ok::<_, io::Error>(())
    };
    if let Some(all) = ended.run_until_cancelled(all).await {
        all?;
        return Ok((text, None));
    }
    let open_pipe = system::read_rest(pipe, &mut text).await?;
    Ok((text, open_pipe))
}
