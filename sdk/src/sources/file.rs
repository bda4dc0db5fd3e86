//! Server discovery from a local file.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::sleep;

use super::{Search, SeedSource, Seeds, SourceError, text};

/// How often the file's time and length are read.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A source that reads servers from a file.
///
/// The file lists one server per line as `ADDRESS [FINGERPRINT] [PRIORITY]`, where the address is
/// `NAME@HOST:PORT` or a URL. A `#` starts a comment. Alternatively, the file can contain a JSON
/// array of addresses, or of objects with an `address` field and optional `fingerprint` and
/// `priority` fields.
///
/// The file is reloaded whenever it changes. The node picks up servers that were added, but does
/// not forget servers that were removed.
///
/// # Examples
///
/// ```no_run
/// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
/// use meetpoint::Builder;
/// use meetpoint::sources::SeedFile;
///
/// let node = Builder::default()
///     .source(SeedFile::new("/etc/meetpoint/seeds"))
///     .name("alice")
///     .join_token(token)
///     .start()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct SeedFile {
    path: PathBuf,
    interval: Duration,
}

impl SeedFile {
    /// Creates a source that reads the file at `path`.
    ///
    /// The file does not have to exist yet. The node keeps retrying until it can be read.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), interval: POLL_INTERVAL }
    }

    /// Sets how often the file is checked for changes. The default is every two seconds.
    #[must_use]
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval;
        self
    }
}

impl SeedSource for SeedFile {
    fn label(&self) -> String {
        self.path.display().to_string()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            let mut newest = None;
            loop {
                // Reading blocks the runtime for a moment only: the list is short.
                let metadata = std::fs::metadata(&self.path)?;
                let stamp = (metadata.len(), metadata.modified().ok());
                if newest != Some(stamp) {
                    if metadata.len() > text::MAX_LEN as u64 {
                        return Err(SourceError::new("the file is too large"));
                    }
                    let content = std::fs::read(&self.path)?;
                    for seed in text::any(&content).map_err(SourceError::new)? {
                        seeds.tell(seed).await;
                    }
                    newest = Some(stamp);
                }
                sleep(self.interval).await;
            }
        })
    }
}
