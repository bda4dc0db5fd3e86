//! Static server lists, provided in code or in an environment variable.

use meetpoint_proto::text::trim;

use super::{FoundSeed, SEEDS_VARIABLE, Search, SeedSource, Seeds, SourceError, text};

/// A source that reports a fixed list of servers.
#[derive(Debug, Clone, Default)]
pub struct FixedSeeds(pub Vec<FoundSeed>);

impl SeedSource for FixedSeeds {
    fn label(&self) -> String {
        "a list".to_owned()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            for seed in &self.0 {
                seeds.tell(seed.clone()).await;
            }
            Ok(())
        })
    }
}

/// A source that reads servers from the `MEETPOINT_SEEDS` environment variable.
///
/// The value is a comma-separated list in which each entry is `NAME@HOST:PORT` or a URL. If the
/// variable is unset or empty, the source reports no servers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Environment;

impl SeedSource for Environment {
    fn label(&self) -> String {
        SEEDS_VARIABLE.to_owned()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            let Some(value) = std::env::var_os(SEEDS_VARIABLE) else { return Ok(()) };
            let value = value.to_str().ok_or_else(|| SourceError::new("the value is not valid Unicode"))?;
            for seed in text::lines(&trim(value).replace(',', "\n")).map_err(SourceError::new)? {
                seeds.tell(seed).await;
            }
            Ok(())
        })
    }
}
