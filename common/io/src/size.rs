//! Parsing of byte sizes and rates in command-line flags, such as `500k` or `20G`.

use std::num::NonZeroU64;

/// Parses a size in bytes, with an optional decimal suffix: `500k`, `12.5M`, `20G`.
///
/// # Errors
/// A text that names the allowed values.
pub fn parse_size(text: &str) -> Result<u64, String> {
    parse_rate(text).map(NonZeroU64::get).map_err(|_| {
        "expected a positive number of bytes with an optional k, M or G suffix, such as 500M or 20G"
            .to_owned()
    })
}

/// A number of bytes with an optional decimal suffix: `500k`, `12.5M`.
///
/// # Errors
/// Returns a message for the user if the text is not a positive number with a known suffix.
pub fn parse_rate(text: &str) -> Result<NonZeroU64, String> {
    let units = [(['k', 'K'], 1_000), (['m', 'M'], 1_000_000), (['g', 'G'], 1_000_000_000)];
    let with_unit = units.iter().find_map(|(letters, unit)| Some((text.strip_suffix(letters)?, *unit)));
    let (number, unit) = with_unit.unwrap_or((text, 1));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let is_number = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_digit());
    // The largest unit has nine digits: more behind the point would be fractions of a byte.
    let is_good = !whole.is_empty() && is_number(whole) && is_number(fraction) && fraction.len() <= 9;
    let value = is_good.then(|| {
        let fraction: u64 = format!("{fraction:0<9}").parse().ok()?;
        let whole: u64 = whole.parse().ok()?;
        // `fraction * unit` is at most 10^18, so it can't overflow.
        whole.checked_mul(unit)?.checked_add(fraction * unit / 1_000_000_000)
    });
    let value = value.flatten().and_then(NonZeroU64::new);
    value.ok_or_else(|| {
        "expected a positive number of bytes per second with an optional k, M or G suffix, such as 500k, \
         12.5M or 1G"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_rates_are_parsed_with_suffixes() {
        let check = |text: &str, expect: Option<u64>| {
            assert_eq!(parse_rate(text).ok().map(NonZeroU64::get), expect, "{text:?}");
        };
        check("1", Some(1));
        check("500k", Some(500_000));
        check("500K", Some(500_000));
        check("10m", Some(10_000_000));
        check("12.5M", Some(12_500_000));
        check("1G", Some(1_000_000_000));
        check("1.000000001G", Some(1_000_000_001));
        check("18446744073709551615", Some(u64::MAX));
        for bad in
            ["", "0", "0.4", ".5M", "-1", "+1", "1.2.3", "1 M", "M", "1b", "99999999999G", "1.0000000001G"]
        {
            check(bad, None);
        }
    }
}
