//! Fixtures that both end-to-end test programs use.
#![allow(dead_code, reason = "each program uses only some of the fixtures")]

#[cfg(all(target_os = "linux", feature = "cluster"))]
pub(crate) mod deployment_files;
pub(crate) mod dishonest;
pub(crate) mod election;
pub(crate) mod http;
#[cfg(all(target_os = "linux", feature = "cluster"))]
pub(crate) mod member_process;
pub(crate) mod nodes;
#[cfg(all(target_os = "linux", feature = "cluster"))]
pub(crate) mod publishing;
#[cfg(all(target_os = "linux", feature = "cluster"))]
pub(crate) mod release_folder;
