//! The node through which a command reaches other nodes: that of `meetpoint up`, or a temporary one.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Node, StartError};
use meetpoint_server::COMMAND_METADATA;
use tokio::time::{sleep, timeout};

use super::SESSION_TIMEOUT;
use super::connections::Connections;
use super::key::own_key;
use super::local::{Client, StreamOutcome};
use super::questions::{Machines, Question};
use super::stream::Stream;
use crate::args::TemporaryNodeArgs;
use crate::exit::Failure;
use crate::join;
use crate::os::config_dir;
use crate::output;

/// Timeout for a server to admit the temporary node.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The list of peers counts as complete when the server has named no further one for this time.
const PEERS_PAUSE: Duration = Duration::from_millis(300);
/// Longest wait for the list of peers, in case nodes keep joining and leaving.
const PEERS_TIMEOUT: Duration = Duration::from_secs(3);

/// Time between two checks whether the machine's name is free.
const NAME_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The node through which a command reaches others.
pub(super) enum Access {
    /// The node of `meetpoint up` on this machine.
    Shared(Client),
    /// A node of the command's own. The file is locked while the node has the machine's name.
    Own(Arc<Node>, Box<Connections>, Option<File>),
}

impl Access {
    pub(super) async fn new(args: &TemporaryNodeArgs, command: &str, node: &str) -> Result<Self, Failure> {
        if let Some(client) = Client::find(args, &[node]).await? {
            return Ok(Self::Shared(client));
        }
        Self::own(temporary_node(args, command).await?, None)
    }

    /// Access under this machine's own name, for peers that accept only that name.
    pub(super) async fn as_machine(
        args: &TemporaryNodeArgs,
        command: &str,
        node: &str,
    ) -> Result<Self, Failure> {
        if let Some(client) = Client::find(args, &[node]).await? {
            return Ok(Self::Shared(client));
        }
        match machine(args, command).await? {
            Some((node, lock)) => Self::own(node, lock),
            None => Self::own(temporary_node(args, command).await?, None),
        }
    }

    fn own(node: Arc<Node>, lock: Option<File>) -> Result<Self, Failure> {
        let connections = Connections::new(&node).map_err(Failure::failed)?;
        Ok(Self::Own(node, Box::new(connections), lock))
    }

    /// Opens a stream to a node with offers. The [`StreamOutcome`] reports in the end whether the stream broke off, and must be held as
    /// long as the stream.
    pub(super) async fn stream(&self, node: &str) -> Result<(Stream, Option<StreamOutcome>), Failure> {
        let opened = match self {
            Self::Shared(client) => {
                client.stream(node).await.map(|(stream, verdict)| (stream, Some(verdict)))
            }
            Self::Own(_, connections, _) => connections.stream(node).await.map(|stream| (stream, None)),
        };
        opened.map_err(|error: io::Error| Failure::failed(error))
    }

    /// The machines that are present, and the offers of this one.
    pub(super) async fn machines(&self) -> Result<Machines, Failure> {
        let node = match self {
            Self::Shared(client) => return client.ask(Question::Machines).await.map_err(Failure::failed),
            Self::Own(node, ..) => node,
        };
        // The server lists the peers after its welcome.
        let mut events = node.events();
        let arrived =
            async { while timeout(PEERS_PAUSE, events.next()).await.is_ok_and(|event| event.is_some()) {} };
        let _ = timeout(PEERS_TIMEOUT, arrived).await;
        let others = node.peers().into_iter().map(|peer| peer.name).collect();
        Ok(Machines { own: String::new(), offers: Vec::new(), others })
    }

    pub(super) async fn leave(self) {
        if let Self::Own(node, _, lock) = self {
            node.leave().await;
            // The lock is released only now, because the next command joins with the same key.
            drop(lock);
        }
    }
}

/// Joins the cluster to use the offers of others.
pub(super) async fn temporary_node(args: &TemporaryNodeArgs, command: &str) -> Result<Arc<Node>, Failure> {
    let mut builder = join::temporary(&args.join, command, JOIN_TIMEOUT)?.path_loss_timeout(SESSION_TIMEOUT);
    if let Some(name) = &args.name {
        builder = builder.name(name);
    }
    if let Some(file) = &args.key {
        builder = builder.key_file(file).metadata(COMMAND_METADATA, command);
    }

    let builder = join::pass::configure(builder, &args.pass, args.key.as_deref()).await?;
    builder.start().await.map(Arc::new).map_err(join::refused)
}

/// Joins under the name that `meetpoint login` has stored. `None` if there is none, or the cluster refuses it now: another command of this
/// machine may be using it.
async fn machine(
    args: &TemporaryNodeArgs,
    command: &str,
) -> Result<Option<(Arc<Node>, Option<File>)>, Failure> {
    let login = join::resolve(&args.join)?;
    let is_given = args.name.is_some() || args.key.is_some() || args.pass.is_set();
    let name = login.name.filter(|_| !is_given);
    let Some((name, key)) = name.and_then(|name| Some((name.clone(), own_key(&name)?))) else {
        return Ok(None);
    };
    let lock = turn(&key).await;
    let builder =
        join::builder(&args.join)?.name(name).renamable(true).key_file(&key).give_up_after(JOIN_TIMEOUT);
    match builder.metadata(COMMAND_METADATA, command).start().await {
        Ok(node) => {
            // The node works even if this fails; the folder's owner needs the key only next time.
            let _ = config_dir::give(&key);
            Ok(Some((Arc::new(node), lock)))
        }
        Err(StartError::Rejected(_)) => Ok(None),
        Err(error) => Err(join::refused(error)),
    }
}

/// Waits until no other command of this user has the machine's name. `None` if no lock file can be created beside the key.
async fn turn(key: &Path) -> Option<File> {
    let path = key.with_added_extension("lock");
    let file = File::create(&path).ok()?;
    let _ = config_dir::give(&path);
    let mut is_told = false;
    while let Err(error) = file.try_lock() {
        if let TryLockError::Error(_) = error {
            return None;
        }
        if !std::mem::replace(&mut is_told, true) {
            output::warn("another command is using this machine's node name; waiting for it to finish");
        }
        sleep(NAME_POLL_INTERVAL).await;
    }
    Some(file)
}
