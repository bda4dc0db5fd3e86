//! Gives the shared library a name, so that programs do not record the path they were linked with.
//!
//! The name has no version number. The ABI only ever grows, and applications ship the library as
//! the single file that Cargo builds. An incompatible library would need a different name.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    if target_is("VENDOR", "apple") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,-install_name,@rpath/libmeetpoint.dylib");
    } else if target_is("FAMILY", "unix") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,-soname,libmeetpoint.so");
    }
}

fn target_is(property: &str, expected: &str) -> bool {
    env::var(format!("CARGO_CFG_TARGET_{property}")).is_ok_and(|value| value == expected)
}
