//! Fixtures that both end-to-end test programs use.
#![allow(dead_code, reason = "each program uses only some of the fixtures")]

pub(crate) mod deployment_files;
pub(crate) mod election;
pub(crate) mod http;
pub(crate) mod member_process;
pub(crate) mod nodes;
pub(crate) mod publishing;
pub(crate) mod release_folder;
