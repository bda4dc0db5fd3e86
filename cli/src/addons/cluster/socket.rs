//! An HTTP client for the socket file of a running member.

use std::path::PathBuf;

use meetpoint_io::http::{self, Bytes, Method, Request, StreamedResponse};
use meetpoint_io::local;
use serde_json::Value;

use crate::args::SocketArgs;
use crate::exit::Failure;
use crate::input::delimited::Records;

/// The longest line: a message of 16 MiB, with each byte escaped.
const MAX_LINE_LEN: usize = 100 << 20;

/// The socket file of a member.
pub(super) struct Socket(PathBuf);

impl Socket {
    /// The socket file that the flag names, or else the only one in the current folder.
    pub(super) fn new(member: &SocketArgs) -> Result<Self, Failure> {
        if let Some(file) = &member.socket {
            return Ok(Self(file.clone()));
        }
        let entries = std::fs::read_dir(".")
            .map_err(|error| Failure::failed(format!("failed to read the current directory: {error}")))?;
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let mut found: Vec<String> =
            names.filter(|name| name.starts_with("meetpoint-") && name.ends_with(".sock")).collect();
        found.sort();
        match found.as_slice() {
            [one] => Ok(Self(one.into())),
            [] => Err(Failure::usage(
                "no member socket file found in the current directory; specify one with --socket",
            )),
            several => Err(Failure::usage(format!(
                "found multiple member socket files ({}); choose one with --socket",
                several.join(", ")
            ))),
        }
    }

    /// Sends a request to the member. An error status becomes a failure with the member's reason.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<StreamedResponse<local::Stream>, Failure> {
        let stream = local::connect(&self.0).await.map_err(|error| {
            Failure::no_server(format!("failed to connect to the member at {}: {error}", self.0.display()))
        })?;
        let request = Request::new(method, "member", path).body(body);
        let response = http::send(stream, &request).await.map_err(|error| failure(&error))?;
        if response.status.is_success() {
            return Ok(response);
        }
        let reason = response.collect(MAX_LINE_LEN).await.map(|response| response.body).unwrap_or_default();
        Err(Failure::failed(String::from_utf8_lossy(&reason).trim_end()))
    }

    /// Sends a request, and returns the body of the response.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Vec<u8>, Failure> {
        let response = self.ask(method, path, body).await?.collect(MAX_LINE_LEN).await;
        Ok(response.map_err(|error| failure(&error))?.body)
    }

    /// Reads a JSON value from the member.
    pub(super) async fn get(&self, path: &str) -> Result<Value, Failure> {
        self.json(Method::GET, path, "").await
    }

    /// Sends a request, and reads the response as a JSON value.
    pub(super) async fn json(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Value, Failure> {
        let answer = self.call(method, path, body).await?;
        serde_json::from_slice(&answer)
            .map_err(|error| Failure::failed(format!("invalid response from the member: {error}")))
    }

    /// Reads JSON values from the member as they come.
    pub(super) async fn lines(&self, path: &str) -> Result<Lines, Failure> {
        Ok(Lines(Records::new(self.ask(Method::GET, path, "").await?, b"\n", MAX_LINE_LEN)))
    }

    /// Posts a request, and reads the JSON values of the response as they arrive.
    pub(super) async fn post_lines(&self, path: &str, wanted: &Value) -> Result<Lines, Failure> {
        Ok(Lines(Records::new(self.ask(Method::POST, path, wanted.to_string()).await?, b"\n", MAX_LINE_LEN)))
    }
}

fn failure(error: &http::Error) -> Failure {
    match error {
        http::Error::InvalidRequest => Failure::failed(error),
        _ => Failure::no_server(format!("lost connection to the member: {error}")),
    }
}

/// A response that consists of JSON values, one per line.
pub(super) struct Lines(Records<local::Stream>);

impl Lines {
    /// `None` if the member has ended.
    pub(super) async fn next(&mut self) -> Option<Value> {
        let line = self.0.next().await.ok()??;
        serde_json::from_slice(&line).ok()
    }
}
