//! `meetpoint pipe`: connects standard input and output to an offer, for `ssh -o ProxyCommand`.

use std::io::{self, IsTerminal as _};
use std::panic::resume_unwind;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncWrite, Stdout};

use super::access::Access;
use super::splice::{Ended, Output, Side, splice};
use super::wire::{self, Ask};
use crate::args::{PipeArgs, Target};
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::terminal;

/// Runs until both directions have ended. In a terminal, input ends when the offer's output does.
pub(crate) async fn pipe(args: PipeArgs) -> Result<(), Failure> {
    // Waking the runtime's main future costs a system call for each packet, unlike waking a task.
    tokio::spawn(run(args)).await.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}

async fn run(args: PipeArgs) -> Result<(), Failure> {
    // `ssh` sends SIGHUP when it exits, and closes the pipes. The signal itself is ignored, so that the last bytes of ssh still arrive, and
    // the other machine learns of the end.
    let mut stop = Stop::with_terminal()?;
    let stopped = |signal| Failure::stopped(signal, "interrupted");
    let access = tokio::select! {
        access = Access::new(&args.temporary, "pipe", &args.target.node) => access?,
        signal = stop.wait() => return Err(stopped(signal)),
    };
    let outcome = tokio::select! {
        outcome = join(&access, &args.target) => outcome,
        signal = stop.wait() => Err(stopped(signal)),
    };
    access.leave().await;
    outcome
}

async fn join(access: &Access, target: &Target) -> Result<(), Failure> {
    let side = if io::stdin().is_terminal() { Side::Terminal } else { Side::Pipe };
    let (mut stream, verdict) = access.stream(&target.node).await?;
    let ended = async {
        wire::write(&mut stream.send, &Ask::Open(target.offer.clone())).await?;
        stream.is_asked = true;
        let ended = splice(tokio::io::stdin(), StandardOutput(tokio::io::stdout()), stream, side).await;
        match (ended, verdict) {
            // A stream that is aborted at the shared node looks like a regular end here, so wait for that
            // node's verdict.
            (Ok(Ended::Regularly), Some(verdict)) => verdict.wait().await.map(|()| Ended::Regularly),
            (ended, _) => ended,
        }
    };
    match ended.await {
        Ok(Ended::Regularly | Ended::Unread { has_sent_all: true }) => Ok(()),
        // Like other programs whose reader has gone, the command exits silently.
        Ok(Ended::Unread { has_sent_all: false }) => Err(Failure::failed("")),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Err(Failure::failed(error)),
        Err(error) => Err(Failure::failed(format!("connection to {target} lost: {error}"))),
    }
}

/// Standard output. Its reader sees the end at once, also while there is still input: `ssh` closes its own side only then.
struct StandardOutput(Stdout);

impl Output for StandardOutput {}

impl AsyncWrite for StandardOutput {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(Pin::new(&mut self.0).poll_flush(cx))?;

        // Tokio writes on another thread. On a slow line, that costs two wake-ups for each packet.
        match terminal::try_write_stdout(bytes) {
            Some(written) => Poll::Ready(written),
            None => Pin::new(&mut self.0).poll_write(cx, bytes),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.0).poll_flush(cx))?;
        Poll::Ready(terminal::close_stdout())
    }
}
