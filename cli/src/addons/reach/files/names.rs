//! The paths of received files. A sender can choose only names within the inbox.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use meetpoint_proto::shown::is_unprintable;
use sha2::{Digest as _, Sha256};

use super::system;

/// Deepest nesting of folders.
const MAX_DEPTH: usize = 64;
/// Longest name that is repeated in the temporary name, which has a few bytes more: most file systems allow 255, and some 143.
const MAX_PARTIAL_STEM_LEN: usize = 128;

/// The path of a file below the inbox; `None` if the sender's path is not acceptable.
pub(in crate::addons::reach) fn place(inbox: &Path, path: &[&[u8]]) -> Option<PathBuf> {
    if path.is_empty() || path.len() > MAX_DEPTH {
        return None;
    }
    let mut place = inbox.to_owned();
    for (depth, name) in path.iter().enumerate() {
        place.push(clean(name, depth == 0)?);
    }
    Some(place)
}

/// Makes a name that can't leave its folder. At the top of the inbox no name is hidden: the inbox may be a home directory, where such files
/// are settings.
fn clean(name: &[u8], is_top: bool) -> Option<OsString> {
    if matches!(name, b"" | b"." | b"..") || name.contains(&0) {
        return None;
    }
    let mut name: Vec<u8> = name.iter().map(|byte| if *byte == b'/' { b'_' } else { *byte }).collect();
    if is_top && name[0] == b'.' {
        name[0] = b'_';
    }
    if is_top && system::is_folder_of_settings(&name) {
        name.insert(0, b'_');
    }
    Some(system::name(name))
}

/// Changes a name that Windows refuses or misreads: as a path, a stream of another file, a device, or without its last characters.
#[cfg(any(windows, test))]
pub(in crate::addons::reach) fn for_windows(name: &str) -> String {
    const DEVICES: [&str; 6] = ["CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"];
    let mut name = name.replace(|c: char| c < ' ' || r#"<>:"/\|?*"#.contains(c), "_");
    if name.ends_with(['.', ' ']) {
        name.replace_range(name.len() - 1.., "_");
    }
    let stem = name.split('.').next().unwrap_or_default().trim_end().to_ascii_uppercase();
    let port = stem.strip_prefix("COM").or_else(|| stem.strip_prefix("LPT"));
    let is_port = port.is_some_and(|number| number.chars().count() == 1 && "0123456789¹²³".contains(number));
    if is_port || DEVICES.contains(&stem.as_str()) { format!("_{name}") } else { name }
}

/// Equal for all paths of one file: Windows and macOS ignore case.
pub(in crate::addons::reach) fn folded(path: &Path) -> OsString {
    if cfg!(any(windows, target_os = "macos")) {
        path.to_string_lossy().to_lowercase().into()
    } else {
        path.into()
    }
}

/// A name as text, with bytes that are not UTF-8 written as `%FC`.
pub(in crate::addons::reach) fn spell(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("%{byte:02X}")));
    }
    text
}

/// A name without characters that would disturb a terminal.
pub(in crate::addons::reach) fn printable(name: &str) -> String {
    name.chars().map(|c| if is_unprintable(c) { '_' } else { c }).collect()
}

/// The path of a file until it is complete.
pub(in crate::addons::reach) fn partial(place: &Path) -> PathBuf {
    let name = place.file_name().unwrap_or_default();
    let kept = if name.len() > MAX_PARTIAL_STEM_LEN {
        HEXLOWER.encode(&Sha256::digest(name.as_encoded_bytes())).into()
    } else {
        name.to_owned()
    };
    let mut partial = OsString::from(".");
    partial.push(kept);
    partial.push(".part");
    place.with_file_name(partial)
}

/// Whether [`partial`] could return this path, also where case is ignored.
pub(in crate::addons::reach) fn is_partial(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes().to_ascii_lowercase();
    name.starts_with(b".") && name.ends_with(b".part")
}

#[cfg(all(test, unix))]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt as _;

    use super::*;

    #[test]
    fn names_that_windows_misreads_are_changed() {
        for (sent, stored) in [
            ("report 10:30.txt", "report 10_30.txt"),
            (r"..\..\up", ".._.._up"),
            ("why?", "why_"),
            ("etc.", "etc_"),
            (".. ", ".._"),
            ("nul.txt", "_nul.txt"),
            ("Com1 .tar.gz", "_Com1 .tar.gz"),
            ("com10", "com10"),
            ("console.log", "console.log"),
            ("Grüße.pdf", "Grüße.pdf"),
        ] {
            assert_eq!(for_windows(sent), stored);
        }
    }

    #[test]
    fn sender_cannot_write_outside_the_inbox() {
        for (path, expect) in [
            (&[&b"a.txt"[..]][..], Some(&b"/in/a.txt"[..])),
            (&[b"photos", "März 1.jpg".as_bytes()], Some("/in/photos/März 1.jpg".as_bytes())),
            (&[b"photos", b".nomedia"], Some(b"/in/photos/.nomedia")),
            (&[b".bashrc"], Some(b"/in/_bashrc")),
            (&[b".ssh", b"authorized_keys"], Some(b"/in/_ssh/authorized_keys")),
            (&[b"/etc/passwd"], Some(b"/in/_etc_passwd")),
            (&[b"letters", b"Gr\xfcn"], Some(b"/in/letters/Gr\xfcn")),
            (&[b"dev-\\x2d\n"], Some(b"/in/dev-\\x2d\n")),
            (&[b"..", b"a"], None),
            (&[b"a", b".."], None),
            (&[b"."], None),
            (&[b""], None),
            (&[b"a\0b"], None),
            (&[], None),
        ] {
            assert_eq!(
                place(Path::new("/in"), path),
                expect.map(|bytes| OsStr::from_bytes(bytes).into()),
                "{path:?}"
            );
        }
    }

    #[test]
    fn a_temporary_name_is_never_too_long() {
        assert_eq!(partial(Path::new("/in/a.txt")), Path::new("/in/.a.txt.part"));
        let [one, other] = ["x", "y"].map(|end| partial(&Path::new("/in").join("ш".repeat(126) + end)));
        assert!(one != other && one.as_os_str().len() < 100, "{one:?}");
    }

    #[test]
    fn bytes_that_are_not_utf8_are_percent_encoded() {
        assert_eq!(spell(b"Gr\xfcn \xc3\xbc"), "Gr%FCn ü");
    }
}
