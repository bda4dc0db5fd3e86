//! Makes a module of each Rust block of the SDK guides. The comment `<!-- program: NAME -->` above a block names it.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

const PAGES: [&str; 7] = [
    "../../docs/guides/sdk.md",
    "../../docs/guides/sdk-connections.md",
    "../../sdk/examples/README.md",
    "../../docs/guides/applications.md",
    "../../docs/guides/hub.md",
    "../../docs/guides/leases.md",
    "../../addons/manual/blocks.md",
];

fn main() -> Result<(), Box<dyn Error>> {
    let mut guide = String::new();
    for page in PAGES {
        println!("cargo::rerun-if-changed={page}");
        guide.push_str(&fs::read_to_string(page)?.replace('\r', ""));
    }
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
