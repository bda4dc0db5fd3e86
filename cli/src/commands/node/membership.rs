//! Loads a node's membership certificate from a file and updates the file after each renewal.
//!
//! The certificate is a signed statement that the node belongs to the cluster.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meetpoint::Node;
use meetpoint_io::file::Mode;
use meetpoint_io::text_file::read_text;

use crate::exit::Failure;

/// How often to check for a renewed certificate. It is renewed hours before it expires.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Reads the certificate; `None` if there is no file yet.
pub(super) fn read(file: &Path) -> Result<Option<String>, Failure> {
    match read_text(file) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(file, &error)),
    }
}

/// Writes the node's current certificate to the file.
pub(super) fn save(node: &Node, file: &Path) -> Result<(), Failure> {
    let Some(newest) = node.membership() else {
        // The cluster has access rules, which a foreign server would not enforce.
        return match std::fs::remove_file(file) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failed(file, &error)),
            _ => Ok(()),
        };
    };
    let line = format!("{newest}\n");
    meetpoint_io::file::write(file, "next", Mode::Default, line.as_bytes())
        .map_err(|error| failed(file, &error))
}

/// Writes each renewed certificate of the node to the file.
pub(super) async fn keep(node: Arc<Node>, file: PathBuf) -> Result<(), Failure> {
    // No certificate is empty, so the first check always writes or removes the file.
    let mut saved = Some(String::new());
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let newest = node.membership();
        if newest != saved {
            save(&node, &file)?;
            saved = newest;
        }
    }
}

fn failed(file: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("failed to access --membership-file {}: {error}", file.display()))
}
