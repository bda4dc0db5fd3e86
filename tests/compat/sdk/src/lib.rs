//! Every public item of the SDK's first release, used as a program might use it: this compiles only while programs that
//! were written for that release do.
//!
//! Made once, from rustdoc's list of that release. What was added since is not in here. An item that is renamed stays in
//! the SDK as a deprecated one.
#![allow(missing_docs, deprecated, unused_imports, clippy::all, clippy::needless_pass_by_value)]

#[rustfmt::skip]
mod items;

pub use items::*;
use meetpoint::sources::{FoundSeed, Search, SeedSource, Seeds};

/// A program's own source of servers.
#[derive(Debug)]
pub struct Own;

impl SeedSource for Own {
    fn label(&self) -> String {
        "own".to_owned()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            seeds.tell(FoundSeed::new("http://127.0.0.1:8080")).await;
            Ok(())
        })
    }
}
