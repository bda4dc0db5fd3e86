//! Static content: the dashboard, the OpenAPI UI, and the installation scripts and binaries.

pub(crate) mod dashboard;
pub(crate) mod docs;
pub(crate) mod file_body;
pub(crate) mod install;
pub(crate) mod path_item;
