//! Rules for symbolic links in an inbox. A received link stays within its *top folder*, the one that was sent, so it leads to no place that
//! the sender could not name.

use std::io;
use std::path::{Component, Path};

use super::names::is_partial;

/// The folders between a file and its top folder, from the innermost on, and the top folder. `None` at the top of the inbox.
fn folders<'a>(inbox: &Path, place: &'a Path) -> Option<(Vec<&'a Path>, &'a Path)> {
    let mut inner: Vec<&Path> = place.ancestors().skip(1).take_while(|path| *path != inbox).collect();
    let top = inner.pop()?;
    Some((inner, top))
}

/// Checks a link that is to be created. Its folders must exist, so that no other transfer can put a link in their place.
pub(super) fn check_new(inbox: &Path, place: &Path, target: &Path) -> io::Result<()> {
    let outside = || io::Error::other("the symlink may point outside the directory being sent");
    let (inner, _) = folders(inbox, place).ok_or_else(outside)?;
    let steps = || target.components().filter(|step| *step != Component::CurDir);
    let ups = steps().take_while(|step| *step == Component::ParentDir).count();
    // After a name, `..` could lead anywhere, because that name may be a link.
    let descends = steps().skip(ups).all(|step| matches!(step, Component::Normal(_)));
    if ups > inner.len() || !descends || inner.iter().any(|folder| folder.is_symlink()) {
        return Err(outside());
    }
    if is_partial(place) {
        return Err(io::Error::other(
            "the symlink's name is reserved for partially received files; rename it",
        ));
    }
    Ok(())
}

/// Refuses a path through a relative link that leaves its top folder, as a received one can after the owner has moved its folder. Absolute
/// links, and those at the top of the inbox, are the owner's choice.
#[cfg(unix)]
pub(super) fn check_path(inbox: &Path, place: &Path) -> io::Result<()> {
    let Some((inner, top)) = folders(inbox, place) else { return Ok(()) };
    for folder in inner {
        if folder.read_link().is_ok_and(|target| target.is_relative())
            && !folder.canonicalize()?.starts_with(top.canonicalize()?)
        {
            return Err(io::Error::other(
                "the path contains a relative symlink that points outside its top-level directory",
            ));
        }
    }
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_link_leaves_its_top_folder() {
        let inbox = tempfile::tempdir().expect("a directory");
        let inbox = inbox.path();
        std::fs::create_dir_all(inbox.join("top/sub")).expect("a folder");
        symlink(".", inbox.join("top/here")).expect("a link");
        for (place, target, is_accepted) in [
            ("top/link", "./sub/missing", true),
            ("top/sub/link", "../file", true),
            ("link", ".profile", false),
            ("top/link", "..", false),
            ("top/link", "/absolute", false),
            ("top/sub/link", ".././../top", false),
            ("top/link", "here/..", false),
            ("top/here/link", "..", false),
            ("top/.file.PART", "other", false),
        ] {
            assert_eq!(
                check_new(inbox, &inbox.join(place), Path::new(target)).is_ok(),
                is_accepted,
                "{place}: {target}"
            );
        }
        symlink("..", inbox.join("top/moved")).expect("a link");
        symlink(inbox, inbox.join("top/owners")).expect("a link");
        for (folder, is_followed) in [("top/here", true), ("top/owners", true), ("top/moved", false)] {
            assert_eq!(check_path(inbox, &inbox.join(folder).join("file")).is_ok(), is_followed, "{folder}");
        }
    }
}
