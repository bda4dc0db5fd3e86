//! The server of the control socket, which `meetpoint up` runs.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use meetpoint::Node;
use meetpoint_io::local::{self, OwnedReadHalf, OwnedWriteHalf};
use tokio::io::{AsyncRead, AsyncReadExt as _, ReadBuf};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::connections::Connections;
use super::local::{Greeting, Reply, Request, handover, socket};
use super::manager::Manager;
use super::port::{Destination, Listener};
use super::splice::{Ended, Side, splice};
use super::{ACCEPT_RETRY_DELAY, wire};
use crate::join::stored_login::Login;
use crate::os::config_dir;

/// Most warnings that are queued for a command. Further ones are dropped.
const MAX_WARNINGS: usize = 16;

/// The socket at which commands find the node.
pub(in crate::addons::reach) struct ControlSocket {
    listener: local::Listener,
}

impl ControlSocket {
    /// Binds the socket. `None` if the user has no home, or another node of the cluster serves the commands already.
    pub(in crate::addons::reach) async fn open(login: &Login) -> io::Result<Option<Self>> {
        let Some(path) = socket(login) else { return Ok(None) };
        if let Some(folder) = path.parent() {
            config_dir::create(folder)?;
        }
        let listener = match local::Listener::bind(path).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(None),
            listener => listener?,
        };
        config_dir::give_socket(listener.path())?;
        Ok(Some(Self { listener }))
    }

    /// Serves the commands of this user, until this is dropped.
    pub(in crate::addons::reach) async fn serve(
        &self,
        node: &Node,
        connections: Arc<Connections>,
        manager: Arc<Manager>,
    ) {
        let mut commands = JoinSet::new();
        loop {
            let Ok(command) = self.listener.accept().await else {
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            if handover::is_own(&command, self.listener.path()) {
                let (connections, manager) = (connections.clone(), manager.clone());
                let started_as = Some(manager.args.name().to_owned());
                let greeting = Greeting { name: node.current_name(), started_as, id: node.id().to_string() };
                commands.spawn(async move {
                    if let Err(error) = attend(command, &greeting, connections, &manager).await {
                        tracing::debug!(%error, "local command disconnected");
                    }
                });
            }
            while commands.try_join_next().is_some() {}
        }
    }
}

async fn attend(
    mut command: local::Stream,
    greeting: &Greeting,
    connections: Arc<Connections>,
    manager: &Manager,
) -> io::Result<()> {
    wire::write(&mut command, greeting).await?;
    let (request, socket) = handover::receive(&mut command).await?;
    let (recv, mut send) = command.into_split();
    match request {
        Request::Stream(node) => {
            let last = match stream(&node, &connections, socket.into_stream().await?, recv, &mut send).await {
                Ok(_) => Reply::Ended,
                Err(error) => Reply::Failed(error.to_string()),
            };
            wire::write(&mut send, &last).await
        }
        Request::Listen(lead) => listen(lead, connections, socket.into_listener().await?, recv, send).await,
        Request::Ask(question) => manager.answer(question, socket.into_stream().await?).await,
    }
}

async fn stream(
    node: &str,
    connections: &Connections,
    socket: local::Stream,
    end: OwnedReadHalf,
    command: &mut OwnedWriteHalf,
) -> io::Result<Ended> {
    let (read, write) = socket.into_split();
    let stream = connections.stream(node).await?;
    wire::write(command, &Reply::Begun).await?;
    splice(Input { read, end }, write, stream, Side::Pipe).await
}

async fn listen(
    lead: Destination,
    connections: Arc<Connections>,
    listener: Listener,
    mut command: OwnedReadHalf,
    mut to_command: OwnedWriteHalf,
) -> io::Result<()> {
    wire::write(&mut to_command, &Reply::Begun).await?;
    let (warnings, mut told) = mpsc::channel(MAX_WARNINGS);
    let serving = lead.serve(listener, connections, move |warning| {
        // The command is slow, or gone.
        let _ = warnings.try_send(warning);
    });
    let telling = async {
        while let Some(warning) = told.recv().await {
            wire::write(&mut to_command, &Reply::Warning(warning)).await?;
        }
        Ok(())
    };
    tokio::select! {
        () = serving => Ok(()),
        told = telling => told,
        // The command sends nothing more, so the read returns at its end.
        _ = command.read_u8() => Ok(()),
    }
}

/// The data that a command sends. An end without the byte that marks a regular end is an error: the command was killed.
struct Input {
    read: OwnedReadHalf,
    end: OwnedReadHalf,
}

impl AsyncRead for Input {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.read).poll_read(cx, into))?;
        if into.filled().len() > before {
            return Poll::Ready(Ok(()));
        }
        let mut end = [0];
        let mut end = ReadBuf::new(&mut end);
        ready!(Pin::new(&mut self.end).poll_read(cx, &mut end))?;
        let is_regular = !end.filled().is_empty();
        Poll::Ready(if is_regular { Ok(()) } else { Err(io::ErrorKind::ConnectionAborted.into()) })
    }
}
