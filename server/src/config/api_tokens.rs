//! Reads and validates REST API tokens supplied through flags.

use meetpoint_io::text_file::read_secret;
use std::path::{Path, PathBuf};

use super::{ConfigError, GivenToken, Secret};

/// The shortest admin or viewer token, in characters. A shorter one can be guessed.
pub const MIN_ADMIN_TOKEN_LEN: usize = 16;
/// The longest admin or viewer token, in characters. This bounds the input that is read and hashed.
pub const MAX_ADMIN_TOKEN_LEN: usize = 256;

pub(super) fn admin_token(
    given: Option<Secret>,
    file: Option<PathBuf>,
) -> Result<Option<GivenToken>, ConfigError> {
    if let Some(secret) = given {
        let secret = checked_api_token("--admin-token", secret)?;
        return Ok(Some(GivenToken { secret, file: None }));
    }
    token_file("--admin-token-file", file)
}

pub(super) fn token_file(
    flag: &'static str,
    file: Option<PathBuf>,
) -> Result<Option<GivenToken>, ConfigError> {
    let Some(path) = file else { return Ok(None) };
    let secret = read_api_token(flag, &path)?;
    Ok(Some(GivenToken { secret, file: Some(path) }))
}

/// Reads and checks a token of the REST interface.
pub(crate) fn read_api_token(flag: &'static str, path: &Path) -> Result<Secret, ConfigError> {
    let text = read_secret(path).map_err(|source| ConfigError::File { flag, path: path.into(), source })?;
    checked_api_token(flag, Secret::from(text))
}

fn checked_api_token(flag: &'static str, secret: Secret) -> Result<Secret, ConfigError> {
    let text = secret.reveal();
    if let Some((index, found)) = text.char_indices().find(|(_, c)| !c.is_ascii_graphic()) {
        let kind = match found {
            ' ' => "a space",
            '\r' | '\n' => "a line break",
            _ => "not a visible ASCII character",
        };
        return Err(ConfigError::TokenCharacter { flag, position: index + 1, kind });
    }
    if (MIN_ADMIN_TOKEN_LEN..=MAX_ADMIN_TOKEN_LEN).contains(&text.len()) {
        Ok(secret)
    } else {
        Err(ConfigError::AdminToken { flag, len: text.len() })
    }
}
