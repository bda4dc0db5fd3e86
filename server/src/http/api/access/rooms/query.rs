//! Query parameters of the room endpoints.

use meetpoint_proto::access::check_room_name;
use meetpoint_proto::shown::printable;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::http::middleware::problem::{Problem, ProblemCode};

/// A reason has to fit the detail of a control protocol error.
const MAX_REASON_BYTES: usize = 255;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct NameQuery {
    /// The room's name, if `room` is `-`. Use this for names that HTTP clients or proxies would
    /// alter in a path, such as `..` or `a/b`.
    name: Option<String>,
}

impl NameQuery {
    pub(super) fn resolve(self, in_path: String) -> Result<String, Problem> {
        if self.name.is_some() && in_path != "-" {
            let detail = "the room is specified twice; omit `name`, or use `-` as the room in the path";
            return Err(Problem::new(ProblemCode::BadQuery, detail));
        }

        let room = self.name.unwrap_or(in_path);
        check_room_name(&room).map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))?;
        Ok(room)
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReasonQuery {
    /// A message for the removed members, up to 255 bytes of UTF-8. Control characters are replaced
    /// with U+FFFD.
    reason: Option<String>,
}

impl ReasonQuery {
    pub(super) fn parse(self) -> Result<Option<String>, Problem> {
        let Some(reason) = self.reason.filter(|reason| !reason.is_empty()) else { return Ok(None) };
        if reason.len() > MAX_REASON_BYTES {
            let detail = format!("`reason` is {} bytes long; use at most {MAX_REASON_BYTES}", reason.len());
            return Err(Problem::new(ProblemCode::BadQuery, detail));
        }

        Ok(Some(printable(&reason)))
    }
}
