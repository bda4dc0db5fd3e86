//! Renders text as a QR code (ISO/IEC 18004) in the terminal.
//!
//! A terminal cell is about twice as tall as it is wide, so each character represents two
//! vertically adjacent modules (the squares of a QR code). The colors and the quiet zone are drawn
//! explicitly, so the code looks the same with dark and light themes.

use std::fmt::Write as _;

use meetpoint_server::invitation::qr_modules;

/// Width of the quiet zone around the code, in modules (section 5.3.8).
const QUIET_ZONE_MODULES: usize = 4;
/// Black on white, of the 256 colors: the first 16 are a matter of the terminal's theme.
const COLORS: &str = "\x1b[38;5;16;48;5;231m";
const RESET: &str = "\x1b[0m";

/// Lines of characters. `None` if the text is too long for a code.
pub(crate) fn draw(text: &str) -> Option<String> {
    let modules = qr_modules(text)?;
    let width = modules.len();
    let inside = QUIET_ZONE_MODULES..QUIET_ZONE_MODULES + width;
    let is_dark = |x: usize, y: usize| {
        inside.contains(&x) && inside.contains(&y) && modules[y - QUIET_ZONE_MODULES][x - QUIET_ZONE_MODULES]
    };
    let mut lines = String::new();
    for y in (0..width + 2 * QUIET_ZONE_MODULES).step_by(2) {
        let row: String = (0..width + 2 * QUIET_ZONE_MODULES)
            .map(|x| match (is_dark(x, y), is_dark(x, y + 1)) {
                (true, true) => '█',
                (true, false) => '▀',
                (false, true) => '▄',
                (false, false) => ' ',
            })
            .collect();
        // Writing to a string does not fail.
        let _ = writeln!(lines, "{COLORS}{row}{RESET}");
    }
    Some(lines)
}

/// The rows and columns of a terminal that a drawing takes.
pub(crate) fn size(drawing: &str) -> (usize, usize) {
    let first = drawing.lines().next().unwrap_or_default();
    let columns = first.chars().count().saturating_sub(COLORS.len() + RESET.len());
    (drawing.lines().count(), columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pixels of each module: a decoder expects a picture.
    const SCALE: usize = 4;

    /// The rows of modules, as a terminal shows the lines.
    fn shown(lines: &str) -> Vec<Vec<bool>> {
        let mut rows = Vec::new();
        for line in lines.lines() {
            let row =
                line.strip_prefix(COLORS).and_then(|line| line.strip_suffix(RESET)).expect("both colors");
            rows.push(row.chars().map(|c| matches!(c, '█' | '▀')).collect());
            rows.push(row.chars().map(|c| matches!(c, '█' | '▄')).collect());
        }
        rows
    }

    #[test]
    fn drawing_is_readable_by_a_decoder() {
        let token = "mpj1".to_owned() + &"q3syxllr4vydoq5c".repeat(5);
        for text in ["short", &format!("meetpoint login https://203.0.113.10:8080 --invitation {token}")] {
            let drawing = draw(text).expect("it fits");
            let rows = shown(&drawing);
            assert_eq!(size(&drawing), (rows.len() / 2, rows[0].len()));
            let is_light = |row: &Vec<bool>| !row.contains(&true);
            assert!(
                rows[..QUIET_ZONE_MODULES].iter().all(is_light)
                    && rows[rows.len() - QUIET_ZONE_MODULES..].iter().all(is_light)
            );
            assert!(
                rows.iter().all(|row| !row[..QUIET_ZONE_MODULES].contains(&true)),
                "a quiet zone on the left too"
            );
            let (width, height) = (rows[0].len() * SCALE, rows.len() * SCALE);
            let mut image = rqrr::PreparedImage::prepare_from_greyscale(width, height, |x, y| {
                if rows[y / SCALE][x / SCALE] { 0 } else { 255 }
            });
            let found = image.detect_grids();
            assert_eq!(found.len(), 1, "{text}");
            assert_eq!(found[0].decode().expect("it can be read").1, text);
        }
        assert_eq!(draw(&"x".repeat(3000)), None);
    }
}
