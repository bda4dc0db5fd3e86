//! Parses the problem details (RFC 9457) in the body of an error response.

use meetpoint_io::http::StatusCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::exit::Failure;

/// All fields are optional, because a proxy may answer in the server's place.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Problem {
    #[serde(deserialize_with = "lenient")]
    pub(crate) status: Option<u16>,
    #[serde(deserialize_with = "lenient")]
    pub(crate) code: Option<String>,
    #[serde(deserialize_with = "lenient")]
    title: Option<String>,
    #[serde(deserialize_with = "lenient")]
    detail: Option<String>,
    #[serde(deserialize_with = "lenient")]
    hint: Option<String>,
}

impl Problem {
    /// The failure of a request that was answered with this status.
    pub(crate) fn into_failure(self, status: StatusCode) -> Failure {
        let detail = self.detail.filter(|detail| !detail.is_empty());
        let detail = detail.unwrap_or_else(|| format!("{status} {}", self.title.unwrap_or_default()));
        let code = self.code.map(|code| format!(" [{code}]")).unwrap_or_default();
        let hint = self.hint.map(|hint| format!(" {hint}")).unwrap_or_default();
        let failure = Failure::failed(format!("{detail}{code}{hint}"));
        let is_temporary = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        if is_temporary { failure.temporary() } else { failure }
    }
}

/// A field of the wrong type counts as absent (RFC 9457, section 3.1).
fn lenient<'de, D: Deserializer<'de>, T: DeserializeOwned>(field: D) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(Value::deserialize(field)?).ok())
}
