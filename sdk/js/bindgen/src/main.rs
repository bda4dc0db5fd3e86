//! Generates the JavaScript glue code for the WebAssembly module.
//!
//! This replaces the wasm-bindgen CLI, whose version would have to match `Cargo.lock` exactly.

use std::env;
use std::error::Error;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let [module, directory] = &arguments[..] else {
        return Err("usage: meetpoint-js-bindgen MODULE DIRECTORY".into());
    };

    Bindgen::new()
        .input_path(module)
        .out_name("glue")
        .web(true)?
        .omit_default_module_path(true)
        .demangle(false)
        .remove_name_section(true)
        .remove_producers_section(true)
        .generate(directory)?;
    Ok(())
}
