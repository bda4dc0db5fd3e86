//! Downloads files from the server's `/programs` endpoint.

use std::time::Duration;

use data_encoding::HEXLOWER;
use meetpoint_io::http::{self, Request, StatusCode};
use meetpoint_proto::url::segment;
use meetpoint_server::programs::{Program, ProgramList};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::exit::Failure;
use crate::join::home_server::HomeServer;
use crate::join::stored_login::Login;
use crate::output::progress::Progress;

/// The longest list or signature.
const MAX_SMALL_FILE_BYTES: u64 = 64 << 10;
/// The longest program: several times a build without optimisation.
const MAX_PROGRAM_BYTES: u64 = 1 << 30;
/// Timeout for the head of a response, and for each part of its body.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A server from which programs are downloaded.
pub(super) struct Source(HomeServer);

impl Source {
    /// The first server of the login that answers.
    pub(super) async fn find(login: &Login) -> Result<Self, Failure> {
        HomeServer::find(login).await.map(Self)
    }

    /// The programs, as the server itself lists them.
    pub(super) async fn list(&self) -> Result<ProgramList, Failure> {
        let text = self.get("/programs", MAX_SMALL_FILE_BYTES, |_| ()).await?;
        let text = text.ok_or_else(|| {
            Failure::failed(
                "the server runs an older Meetpoint version that does not offer binaries for download",
            )
        })?;
        serde_json::from_slice(&text).map_err(|error| self.failure(error))
    }

    /// A list or a signature; `None` if the server has no such file.
    pub(super) async fn small_file(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        self.get(&path(name), MAX_SMALL_FILE_BYTES, |_| ()).await
    }

    /// The file of a program, if it has the hash that its list names.
    pub(super) async fn program(&self, program: &Program) -> Result<Vec<u8>, Failure> {
        let progress = Progress::new();
        let told = |done| progress.tell("downloading", done, program.bytes);
        let content = self.get(&path(&program.file), program.bytes.min(MAX_PROGRAM_BYTES), told).await?;
        let content = content.ok_or_else(|| {
            self.failure(format_args!("{} is missing from the server's --binaries directory", program.file))
        })?;
        if HEXLOWER.encode(&Sha256::digest(&content)) != program.sha256 {
            return Err(
                self.failure(format_args!("checksum mismatch for {}; nothing was changed", program.file))
            );
        }
        Ok(content)
    }

    async fn get(&self, path: &str, max_bytes: u64, told: impl Fn(u64)) -> Result<Option<Vec<u8>>, Failure> {
        let stream = self.0.open().await?;
        let mut response =
            self.in_time(http::send(stream, &Request::get(self.0.url.authority(), path).close())).await?;
        match response.status {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Ok(None),
            status => {
                return Err(
                    self.failure(format_args!("failed to download {path}: HTTP {status}; try again later"))
                );
            }
        }
        let mut body = Vec::new();
        while let Some(chunk) = self.in_time(response.chunk()).await? {
            body.extend_from_slice(&chunk);
            if body.len() as u64 > max_bytes {
                return Err(self.failure(format_args!(
                    "{path} is larger than expected (limit {max_bytes} bytes); nothing was changed"
                )));
            }
            told(body.len() as u64);
        }
        Ok(Some(body))
    }

    async fn in_time<T>(&self, step: impl Future<Output = Result<T, http::Error>>) -> Result<T, Failure> {
        let outcome =
            timeout(STALL_TIMEOUT, step).await.map_err(|_| self.failure("the download timed out"))?;
        outcome.map_err(|error| self.failure(error))
    }

    fn failure(&self, cause: impl std::fmt::Display) -> Failure {
        Failure::failed(format!("{}: {cause}", self.0.url))
    }
}

fn path(name: &str) -> String {
    format!("/programs/{}", segment(name))
}
