//! Finds the closest match for a mistyped name, for "did you mean" suggestions.

/// The similarity, from 0 to 1, above which a name is suggested: one or two typing errors.
const MIN_SIMILARITY: f64 = 0.75;

/// The known name that is most like the wanted one, if any is like it. Case makes no difference.
pub(crate) fn nearest<'a>(wanted: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = wanted.to_ascii_lowercase();
    let alike = known.into_iter().map(|name| (similarity(&wanted, &name.to_ascii_lowercase()), name));
    let nearest = alike.filter(|(alike, _)| *alike > MIN_SIMILARITY).max_by(|a, b| a.0.total_cmp(&b.0));
    nearest.map(|(_, name)| name)
}

/// The Jaro-Winkler similarity, except that a single edit counts as 1: in short names it would weigh too much (`nsa` for `nas`).
fn similarity(a: &str, b: &str) -> f64 {
    if strsim::osa_distance(a, b) == 1 { 1.0 } else { strsim::jaro_winkler(a, b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_names_get_the_nearest_suggestion() {
        let known = ["home", "nas", "Living-PC", "web-1", "media-center", "printer"];
        for (wanted, expect) in [
            ("hoem", Some("home")),
            ("HOEM", Some("home")),
            ("nsa", Some("nas")),
            ("livingpc", Some("Living-PC")),
            ("web1", Some("web-1")),
            ("media", Some("media-center")),
            ("office", None),
            ("", None),
        ] {
            assert_eq!(nearest(wanted, known), expect, "{wanted}");
        }
    }
}
