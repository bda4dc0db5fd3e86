//! Expands and validates paths in settings.
//!
//! Paths from a service's environment or the configuration file are not processed by a shell, so
//! they may contain an unexpanded `~` or stray quotes. If such a path were used for `--data`, the
//! server would start in a new, empty directory and generate a new key. To prevent this, a leading
//! `~` is expanded and likely mistakes are rejected. Paths that already exist are always used as
//! is.

use std::any::TypeId;
use std::path::{Path, PathBuf};

use clap::Arg;
use clap::builder::{PathBufValueParser, TypedValueParser as _};

use super::mistakes::{COMMENT, has_comment};

/// Whether the values of an argument are paths.
pub(super) fn is_path(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

/// Makes an argument that takes paths expand `~`.
pub(super) fn expanding(arg: Arg) -> Arg {
    if is_path(&arg) { arg.value_parser(PathBufValueParser::new().try_map(expand)) } else { arg }
}

/// Replaces a leading `~` with the user's home.
pub(super) fn expand(path: PathBuf) -> Result<PathBuf, &'static str> {
    match path.strip_prefix("~") {
        Ok(rest) if !path.exists() => {
            let home = std::env::home_dir().filter(|home| home.is_absolute());
            Ok(home
                .ok_or("cannot expand `~` because this user has no home directory; use the full path")?
                .join(rest))
        }
        _ => Ok(path),
    }
}

/// Refuses a path of a variable or of the file whose missing part looks like a mistake.
pub(super) fn check(text: &str) -> Result<(), String> {
    let path = expand(text.into())?;
    let existing = path.ancestors().find(|folder| folder.exists()).unwrap_or(Path::new(""));
    let missing = path.strip_prefix(existing).unwrap_or(&path).to_string_lossy();
    let mistake = if has_comment(&missing) {
        COMMENT
    } else if missing.contains(char::is_control) {
        "the path contains a control character; in TOML, put paths in single quotes, because \
         double quotes turn \\t and \\n into control characters"
    } else if missing.starts_with(['~', '$', '%']) || missing.contains("${") {
        "variables and `~user` are not expanded here; use the full path"
    } else if missing.starts_with(['"', '\'', '\u{2018}', '\u{201C}', '\u{201E}']) || missing.ends_with('"') {
        "the path contains a quotation mark; remove it"
    } else if cfg!(unix) && missing.contains('\\') {
        "backslashes are treated literally on this system; separate directories with / and do not escape \
         spaces"
    } else {
        return Ok(());
    };
    Err(format!("{mistake} (to use this path exactly as written, create it first)"))
}
