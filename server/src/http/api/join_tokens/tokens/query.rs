//! Query parameters of requests about join tokens.

use serde::Deserialize;
use utoipa::IntoParams;

/// The origin of a new token. This is no member of the body, because servers of earlier releases refuse unknown ones.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OriginQuery {
    /// The id of the join token with which a machine was invited. The new token is then that machine's own, and `label` is its name.
    #[param(pattern = "^[a-z2-7]{16}$")]
    pub(crate) invitation: Option<String>,
}
