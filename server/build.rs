//! Locates the compile-time inputs that live outside this directory: the migrations,
//! `asyncapi.yaml` and the `sqlx` query metadata.
//!
//! `cargo package` follows the symbolic links in this directory, so a packaged crate contains
//! copies of these files. A build from a Git checkout uses the originals instead of the links,
//! because Git does not create symbolic links on Windows.

use std::path::Path;

fn main() {
    let is_packaged = !Path::new("../asyncapi.yaml").is_file();
    println!("cargo:rustc-check-cfg=cfg(packaged)");
    if is_packaged {
        println!("cargo:rustc-cfg=packaged");
        println!("cargo:rerun-if-changed=migrations");
    } else {
        println!("cargo:rerun-if-changed=../migrations");
    }

    // SQLx would check our queries against the DATABASE_URL of the program that depends on this crate. Only the refresh of
    // `.sqlx`, which names that folder, needs a database.
    println!("cargo:rerun-if-env-changed=SQLX_OFFLINE_DIR");
    if is_packaged || std::env::var_os("SQLX_OFFLINE_DIR").is_none() {
        println!("cargo:rustc-env=SQLX_OFFLINE=true");
    }
}
