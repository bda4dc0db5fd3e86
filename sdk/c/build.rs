//! Sets the linker options of the shared library.
//!
//! The library needs a name, so that programs do not record the path they were linked with. The
//! name has no version number, because the ABI only ever grows, and applications ship the single
//! file that Cargo builds. An incompatible library would need a different name.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    if target_is("VENDOR", "apple") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,-install_name,@rpath/libmeetpoint.dylib");
    } else if target_is("FAMILY", "unix") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,-soname,libmeetpoint.so");
        // The library's threads run until the process exits, so `dlclose` must not unmap it.
        println!("cargo::rustc-link-arg-cdylib=-Wl,-z,nodelete");
    }

    // This function takes the loader's lock, which a plugin holds in its constructors and
    // destructors while it waits for our threads. Without it, Rust falls back to pthread keys.
    if target_is("OS", "linux") && target_is("ENV", "gnu") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,--wrap=__cxa_thread_atexit_impl");
    }
}

fn target_is(property: &str, expected: &str) -> bool {
    env::var(format!("CARGO_CFG_TARGET_{property}")).is_ok_and(|value| value == expected)
}
