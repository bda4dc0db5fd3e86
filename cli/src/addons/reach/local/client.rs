//! The client of the control socket, which commands use.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use meetpoint_io::local::{self, OwnedReadHalf, OwnedWriteHalf};
use meetpoint_proto::name::{is_same_name, means_node};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWrite};

use super::super::stream::Stream;
use super::super::wire;
use super::{Greeting, LentListener, Reply, Request, handover, socket};
use crate::addons::reach::port::Destination;
use crate::addons::reach::questions::Question;
use crate::args::TemporaryNodeArgs;
use crate::exit::Failure;
use crate::join;
use crate::join::stored_login::Login;

/// A client of the node of `meetpoint up`.
pub(in crate::addons::reach) struct Client {
    socket: PathBuf,
}

/// Reports how a stream has ended. Dropping this ends the stream.
pub(in crate::addons::reach) struct StreamOutcome(OwnedReadHalf);

/// The input of a command. At its regular end the node gets a byte on the control connection, which is missing if the command was killed.
struct Input {
    send: OwnedWriteHalf,
    end: OwnedWriteHalf,
}

impl AsyncWrite for Input {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.send).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.end).poll_write(cx, &[0]))?;
        Pin::new(&mut self.send).poll_shutdown(cx)
    }
}

impl Client {
    /// Finds the node to share. `None` if none runs in the command's cluster, if it is itself one of `nodes` and so can't reach them, or if
    /// the command wants a name, key or pass of its own.
    pub(in crate::addons::reach) async fn find(
        args: &TemporaryNodeArgs,
        nodes: &[&str],
    ) -> Result<Option<Self>, Failure> {
        if args.name.is_some() || args.key.is_some() || args.pass.is_set() {
            return Ok(None);
        }
        let Some(socket) = socket(&join::resolve(&args.join)?) else { return Ok(None) };
        let found = connect(&socket).await;
        let is_other = |(_, greeting): &(_, Greeting)| {
            let is_own = |id| nodes.iter().any(|node| means_node(node, &id, &greeting.name));
            !greeting.id.parse().is_ok_and(is_own)
        };
        Ok(found.is_ok_and(|found| is_other(&found)).then_some(Self { socket }))
    }

    /// The node that runs on this machine, regardless of what a command needs.
    pub(in crate::addons::reach) async fn running(login: &Login) -> Option<Self> {
        let socket = socket(login)?;
        connect(&socket).await.is_ok().then_some(Self { socket })
    }

    /// The id of the node that runs on this machine under a name.
    pub(in crate::addons::reach) async fn id_of(login: &Login, name: &str) -> Option<String> {
        let (_, greeting) = connect(&socket(login)?).await.ok()?;
        let mut names = greeting.started_as.iter().chain([&greeting.name]);
        names.any(|own| is_same_name(own, name)).then_some(greeting.id)
    }

    /// Sends a request to `meetpoint up` itself.
    pub(in crate::addons::reach) async fn ask<T: DeserializeOwned>(
        &self,
        question: Question,
    ) -> io::Result<T> {
        let (mut asked, _) = connect(&self.socket).await?;
        let mut ours = handover::send_with_stream(&mut asked, Request::Ask(question)).await?;
        let mut answer = Vec::new();
        ours.read_to_end(&mut answer).await?;
        let unknown = || {
            io::Error::other(
                "the running `meetpoint up` is an older build that does not support this request; restart it",
            )
        };
        if answer.is_empty() { Err(unknown()) } else { Ok(serde_json::from_slice(&answer)?) }
    }

    /// A stream to a node.
    pub(in crate::addons::reach) async fn stream(&self, node: &str) -> io::Result<(Stream, StreamOutcome)> {
        let (mut asked, _) = connect(&self.socket).await?;
        let ours = handover::send_with_stream(&mut asked, Request::Stream(node.to_owned())).await?;
        begun(&mut asked).await?;
        let ((recv, send), (verdict, end)) = (ours.into_split(), asked.into_split());
        Ok((Stream::local(Input { send, end }, recv), StreamOutcome(verdict)))
    }

    /// Hands a listener to the node. Returns when that serves it, with a future that ends when the node has ended.
    pub(in crate::addons::reach) async fn listen(
        &self,
        lead: &Destination,
        listener: &LentListener,
    ) -> io::Result<impl Future<Output = ()> + use<>> {
        let (mut asked, _) = connect(&self.socket).await?;
        listener.send(&mut asked, Request::Listen(lead.clone())).await?;
        begun(&mut asked).await?;
        Ok(async move {
            while let Ok(reply) = wire::read(&mut asked).await {
                if let Reply::Warning(warning) = reply {
                    tracing::warn!("{warning}");
                }
            }
        })
    }
}

async fn connect(socket: &Path) -> io::Result<(local::Stream, Greeting)> {
    let mut stream = local::connect(socket).await?;
    let greeting = wire::read(&mut stream).await?;
    Ok((stream, greeting))
}

async fn begun(asked: &mut local::Stream) -> io::Result<()> {
    match wire::read(asked).await? {
        Reply::Begun => Ok(()),
        Reply::Failed(reason) => Err(io::Error::other(reason)),
        Reply::Warning(_) | Reply::Ended => Err(io::ErrorKind::InvalidData.into()),
    }
}

impl StreamOutcome {
    /// To be called when the stream has ended. An error says why it broke off.
    pub(in crate::addons::reach) async fn wait(mut self) -> io::Result<()> {
        match wire::read(&mut self.0).await {
            Ok(Reply::Ended) => Ok(()),
            Ok(Reply::Failed(reason)) => Err(io::Error::other(reason)),
            Ok(Reply::Begun | Reply::Warning(_)) => Err(io::ErrorKind::InvalidData.into()),
            Err(_) => Err(io::Error::other("the local `meetpoint up` process has exited")),
        }
    }
}
