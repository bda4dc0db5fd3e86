//! Implements `meetpoint tokens rotate-admin`, `rotate-viewer` and `revoke-replaced`, which rotate
//! the admin and viewer tokens.

use std::io::{self, Write};
use std::path::Path;

use meetpoint_io::date;
use meetpoint_io::file::{AtomicFile, Mode, folder_of};
use meetpoint_io::text_file::read_secret;
use meetpoint_server::give_to_owner_of;
use serde::Deserialize;
use serde_json::json;

use super::answer::parse;
use super::client::{Access, Client};
use super::{show, show_answer};
use crate::args::{ApiRole, OverlapArgs, ServerArgs};
use crate::exit::Failure;

#[derive(Deserialize)]
struct CreatedApiToken {
    value: String,
    /// The time until which the replaced token is accepted.
    before_until_unix_ms: Option<i64>,
}

impl ApiRole {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Viewer => "viewer",
        }
    }
}

/// Replaces a token, and writes the new one to the file, which may be the server's own.
pub(super) async fn rotate(
    server: &ServerArgs,
    role: ApiRole,
    overlap: &OverlapArgs,
    file: Option<&Path>,
) -> Result<(), Failure> {
    let path = format!("/v1/api-tokens/{}", role.as_str());
    let client = Client::new(server, Access::Change)?;
    let made = client.post(&path, &json!({ "overlap_s": overlap.overlap })).await?;
    let Some(file) = file else {
        return show_answer(server, &made, |made: CreatedApiToken| made.value);
    };
    let CreatedApiToken { value: token, before_until_unix_ms: until } = parse(&made)?;
    if let Err(error) = put(file, &token) {
        // The server shows the token only once, so it is printed here.
        let fate = match show(server, &made, || token) {
            Ok(()) => "the new token was printed to stdout instead",
            Err(_) => {
                "the new token could not be printed either; rerun this command to generate another \
                 one"
            }
        };
        return Err(Failure::failed(format!("failed to write {}: {error}; {fate}", file.display())));
    }
    let role = role.as_str();
    let result = json!({ "role": role, "file": file.display().to_string(), "before_until_unix_ms": until });
    show(server, &result, || match until {
        None => format!("wrote the new {role} token to {}", file.display()),
        Some(until) => format!(
            "wrote the new {role} token to {}; the old token remains valid until {}",
            file.display(),
            date::utc(until)
        ),
    })
}

/// Ends the overlap: the replaced token is no longer accepted.
pub(super) async fn drop_replaced(server: &ServerArgs, role: ApiRole) -> Result<(), Failure> {
    let role = role.as_str();
    Client::new(server, Access::Change)?.delete(&format!("/v1/api-tokens/{role}/before")).await?;
    show(server, &json!({ "role": role, "dropped": true }), || format!("revoked the old {role} token"))
}

/// Writes the token with mode 0600, by renaming a complete file. The server has already written its own file.
fn put(file: &Path, token: &str) -> io::Result<()> {
    if read_secret(file).is_ok_and(|text| text == token) {
        return Ok(());
    }
    let mut new = AtomicFile::create(file, "new", Mode::Private)?;
    give_to_owner_of(new.as_file(), if file.exists() { file } else { folder_of(file) })?;
    new.write_all(format!("{token}\n").as_bytes())?;
    new.commit()
}
