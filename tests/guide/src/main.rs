//! Runs the program of the SDK guide that the argument names.

use std::error::Error;

type Main = fn() -> Result<(), Box<dyn Error>>;

include!(concat!(env!("OUT_DIR"), "/programs.rs"));

fn main() -> Result<(), Box<dyn Error>> {
    let wanted = std::env::args().nth(1).unwrap_or_default();
    let (_, main) =
        PROGRAMS.iter().find(|(name, _)| *name == wanted).ok_or("the guide has no such program")?;
    main()
}
