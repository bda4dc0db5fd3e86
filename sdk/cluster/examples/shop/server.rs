//! One of the shop's three servers. In production that is `meetpoint serve` with the same flags.

use std::path::Path;

use meetpoint_server::{RaftServer, ServeArgs};
use tokio_util::sync::CancellationToken;

use crate::Failure;

pub(crate) const SERVERS: [&str; 3] = ["north", "east", "west"];

/// The address for nodes of the server with this index. The one for the other servers is three ports higher.
pub(crate) fn address(first_port: u16, index: usize) -> String {
    format!("127.0.0.1:{}", usize::from(first_port) + index)
}

pub(crate) async fn run(folder: &Path, first_port: u16, index: usize) -> Result<(), Failure> {
    let raft = |index| address(first_port, SERVERS.len() + index);
    let mut flags = vec![
        format!("--http={}", address(first_port, index)),
        format!("--stun={}", address(first_port, index)),
        format!("--raft-addr={}", raft(index)),
        format!("--join={}", (0..SERVERS.len()).map(raft).collect::<Vec<_>>().join(",")),
        format!("--data={}", folder.join(SERVERS[index]).display()),
        format!("--secret-file={}", folder.join("secret").display()),
    ];
    flags.extend(
        ["--stun-tcp=off", "--stun-tls=off", "--stun-alt-port=0", "--stun-threads=1"].map(str::to_owned),
    );
    let config = ServeArgs::of_flags(flags)?.validate()?;
    let settings = config.raft.clone().ok_or("the flags name no other server")?;
    Ok(RaftServer::start(config, settings).await?.run(CancellationToken::new()).await?)
}
