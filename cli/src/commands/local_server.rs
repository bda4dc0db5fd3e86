//! Lets administrative commands find a server that runs on the same machine.
//!
//! `meetpoint serve` records its address in the data directory. Commands use that address if
//! `--server` is not set.

pub(super) mod container;

use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_io::text_file::read_text;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::text::unquote;
use meetpoint_server::{give_to_owner_of, locate_data, machine_ips};

/// The server to use if no address has been recorded.
pub(super) const DEFAULT_SERVER: &str = "http://127.0.0.1:8080";
pub(super) const DEFAULT_DATA: &str = "meetpoint-data";
const FILE_NAME: &str = "local-address";

/// Returns the data directory of the server in this container, or else the one that `serve` would
/// use without flags.
pub(crate) fn default_data() -> PathBuf {
    if let Some(server) = container::Server::find() {
        return server.data;
    }

    let variable = std::env::var("MEETPOINT_DATA").unwrap_or_default();
    locate_data(Path::new(match unquote(&variable) {
        "" => DEFAULT_DATA,
        data => data,
    }))
}

/// Returns where to find a file of the data directory. `path` is the value of its flag, whose default
/// only fits a server that uses the default directory.
pub(crate) fn data_file(path: &Path) -> PathBuf {
    if !is_in_default_data(path) || (path.exists() && container::Server::find().is_none()) {
        return path.to_owned();
    }

    let data = default_data();
    match path.file_name() {
        Some(name) if data.join(FILE_NAME).exists() => data.join(name),
        _ => path.to_owned(),
    }
}

/// Returns whether a path is spelled like the default of a flag for a file in the data directory.
pub(crate) fn is_in_default_data(path: &Path) -> bool {
    path.parent() == Some(&Path::new(".").join(DEFAULT_DATA))
}

/// The HTTP listener of a server on this machine.
pub(super) struct LocalServer {
    addr: SocketAddr,
    fingerprint: Fingerprint,
}

impl LocalServer {
    pub(super) fn new(mut addr: SocketAddr, fingerprint: Fingerprint) -> Self {
        // The IPv6 wildcard also accepts IPv4, and many containers have no IPv6 loopback address.
        if addr.ip().is_unspecified() {
            addr.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Self { addr, fingerprint }
    }

    /// Looks next to the token file, and then in the directory that `serve` would use by default.
    pub(super) fn find(token_file: &Path) -> Option<Self> {
        Self::read(&token_file.with_file_name(FILE_NAME))
            .or_else(|| Self::read(&default_data().join(FILE_NAME)))
    }

    /// Records the address in the data directory.
    pub(super) fn save(&self, data: &Path) -> io::Result<()> {
        let mut file = AtomicFile::create(&data.join(FILE_NAME), "new", Mode::Private)?;
        give_to_owner_of(file.as_file(), data)?;
        writeln!(file, "{} {}", self.addr, self.fingerprint)?;
        file.commit_unsynced()
    }

    pub(super) fn url(&self) -> String {
        let scheme = if self.addr.ip().is_loopback() { "http" } else { "https" };
        format!("{scheme}://{}", self.addr)
    }

    /// Returns the fingerprint to expect, if the URL uses HTTPS.
    pub(super) fn pin(&self) -> Option<Fingerprint> {
        (!self.addr.ip().is_loopback()).then_some(self.fingerprint)
    }

    fn read(file: &Path) -> Option<Self> {
        let text = read_text(file).ok()?;
        let (addr, fingerprint) = text.trim().split_once(' ')?;
        let server = Self { addr: addr.parse().ok()?, fingerprint: fingerprint.parse().ok()? };

        // A directory that was copied from another host must not send the token there.
        let ip = server.addr.ip();
        (ip.is_loopback() || machine_ips().contains(&ip)).then_some(server)
    }
}
