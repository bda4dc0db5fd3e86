//! The secrets that members share, as people type them or keep them in a file.

use meetpoint_proto::ClusterSecret;
use meetpoint_proto::text::trim;

use crate::error::StartError;

/// The current secret, and one more during a rotation.
const MAX_SECRETS: usize = 2;
/// The prefix of secrets that `meetpoint secrets create` has made.
const GENERATED_PREFIX: &str = "mps1";
/// The length below which a user-chosen secret causes a warning: 32 hexadecimal digits are 128 random bits.
const MIN_SECRET_CHARS: usize = 32;
/// The minimum length of a secret in a file. An attacker who answers one connection in place of a seed would guess a shorter one within
/// seconds.
const MIN_CHARS_IN_FILE: usize = 8;
/// `openssl rand -base64` and `base64` wrap their output after 64 and 76 characters. In a file with such a long line, a line
/// shorter than [`MIN_CHARS_BESIDE`] is taken for the rest of a wrapped secret.
const BROKEN_LINE_CHARS: usize = 64;
const MIN_CHARS_BESIDE: usize = 16;

/// Cluster secrets as text. `Debug` hides them.
#[derive(Clone, Default)]
pub(crate) struct Secrets(pub(crate) Vec<String>);

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} secrets", self.0.len())
    }
}

impl Secrets {
    /// The text of a file with one secret a line.
    pub(crate) fn of_file(text: &str) -> Result<Self, StartError> {
        let lines: Vec<&str> = text.lines().map(trim).filter(|line| !line.is_empty()).collect();
        let chars = |line: &&str| line.chars().count();
        let (shortest, longest) = (lines.iter().map(chars).min(), lines.iter().map(chars).max());
        match shortest.unwrap_or_default() {
            0 => Err(StartError::EmptySecret),
            _ if lines.len() > MAX_SECRETS => Err(StartError::BrokenSecret { lines: lines.len() }),
            short if short < MIN_CHARS_BESIDE && longest >= Some(BROKEN_LINE_CHARS) => {
                Err(StartError::BrokenSecret { lines: lines.len() })
            }
            short if short < MIN_CHARS_IN_FILE => Err(StartError::ShortSecret { chars: short }),
            _ => Ok(Self(lines.into_iter().map(str::to_owned).collect())),
        }
    }
}

/// Parses the secrets, and warns of any that is easy to guess.
pub(crate) fn parse_secrets(texts: &[String]) -> Result<Vec<ClusterSecret>, StartError> {
    if texts.len() > MAX_SECRETS {
        return Err(StartError::TooManySecrets);
    }
    let parse = |text: &String| {
        let text = trim(text);
        if text.is_empty() {
            return Err(StartError::EmptySecret);
        }
        if text.starts_with(GENERATED_PREFIX) {
            return Ok(text.parse()?);
        }
        if text.chars().count() < MIN_SECRET_CHARS {
            tracing::warn!(
                "THE CLUSTER SECRET IS WEAK: an attacker only needs to impersonate a seed once to \
                 brute-force the secret offline. Generate a strong secret with `meetpoint secrets \
                 create`, or use at least {MIN_SECRET_CHARS} random characters"
            );
        }
        Ok(ClusterSecret::from_phrase(text))
    };
    texts.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_secret_is_not_read_as_two_secrets() {
        let check = |lines: &[usize], expect: &str| {
            let text: String = lines.iter().map(|chars| "x".repeat(*chars) + "\r\n").collect();
            let found = match Secrets::of_file(&text) {
                Ok(secrets) => format!("{} secrets", secrets.0.len()),
                Err(error) => error.to_string(),
            };
            assert!(found.contains(expect), "{lines:?}: {found}");
        };
        check(&[44], "1 secrets");
        check(&[44, 64], "2 secrets");
        check(&[20, 13], "2 secrets");
        // By `openssl rand -base64 50`, by `head -c 60 /dev/urandom | base64`, and more of it.
        check(&[64, 4], "line breaks");
        check(&[76, 4], "line breaks");
        check(&[64, 64, 8], "line breaks");
        check(&[4], "only 4 characters");
        check(&[], "empty");
    }
}
