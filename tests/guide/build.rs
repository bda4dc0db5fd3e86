//! Makes a module of each Rust block of the SDK guide. The comment `<!-- program: NAME -->` above a block names it.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

const GUIDE: &str = "../../docs/sdk.md";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={GUIDE}");
    let guide = fs::read_to_string(GUIDE)?.replace('\r', "");
    let parts: Vec<&str> = guide.split("\n```rust\n").collect();
    let mut source = String::new();
    let mut table = String::new();
    for pair in parts.windows(2) {
        let name =
            pair[0].lines().last().and_then(|line| line.strip_prefix("<!-- program: ")?.strip_suffix(" -->"));
        let name = name.ok_or("a Rust block of the guide has no name")?;
        let (program, _) = pair[1].split_once("```").ok_or("a Rust block of the guide has no end")?;
        writeln!(source, "mod {name} {{\n{program}\npub(super) const MAIN: super::Main = main;\n}}")?;
        write!(table, "({name:?}, {name}::MAIN),")?;
    }
    writeln!(source, "const PROGRAMS: &[(&str, Main)] = &[{table}];")?;
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("programs.rs"), source)?)
}
