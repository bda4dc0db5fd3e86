//! Parsing and validation of numbers sent by clients written in other languages.
//!
//! Use [`required`] and [`whole`] on fields with `#[serde(deserialize_with)]`. They follow the JSON
//! Schema definition of an integer, so they also accept `3.0`.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Number;
use thiserror::Error;

/// Up to here a floating-point number is exact.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;

/// A time that is meant in seconds since 1970, as `time()` gives it in many languages. As milliseconds it would be a day of early 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{0} appears to be in seconds; expected a Unix timestamp in milliseconds")]
pub struct InSeconds(pub u64);

/// Checks the unit of a time.
///
/// # Errors
/// [`InSeconds`], for seconds from 2001 to 2286.
pub const fn unix_ms(time: u64) -> Result<u64, InSeconds> {
    if 1_000_000_000 <= time && time < 10_000_000_000 { Err(InSeconds(time)) } else { Ok(time) }
}

/// A number that has to be there.
///
/// # Errors
/// If it is not whole, or does not fit.
pub fn required<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: TryFrom<u64>,
{
    fit(&Number::deserialize(deserializer)?)
}

/// A number or `null`. A field that may be absent needs `default` too.
///
/// # Errors
/// If it is not whole, or does not fit.
pub fn whole<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: TryFrom<u64>,
{
    Option::<Number>::deserialize(deserializer)?.as_ref().map(fit).transpose()
}

fn fit<T: TryFrom<u64>, E: Error>(number: &Number) -> Result<T, E> {
    let exact = |float: &f64| float.fract() == 0.0 && (0.0..=MAX_EXACT).contains(float);
    let whole = number.as_u64().or_else(|| number.as_f64().filter(exact).map(|float| float as u64));
    let fitting = whole.and_then(|whole| T::try_from(whole).ok());
    fitting.ok_or_else(|| {
        E::custom(format_args!(
            "invalid number {number}: expected a non-negative integer within the allowed range"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Both {
        #[serde(deserialize_with = "required")]
        needed: u16,
        #[serde(default, deserialize_with = "whole")]
        other: Option<u64>,
    }

    #[test]
    fn a_number_is_whole_however_it_is_written() {
        let check = |json: &str, expect: Option<(u16, Option<u64>)>| {
            let both = serde_json::from_str(json).ok();
            assert_eq!(both, expect.map(|(needed, other)| Both { needed, other }), "{json}");
        };
        check(r#"{"needed":7}"#, Some((7, None)));
        check(r#"{"needed":7.0,"other":1.8e12}"#, Some((7, Some(1_800_000_000_000))));
        check(r#"{"needed":0,"other":18446744073709551615}"#, Some((0, Some(u64::MAX))));
        check(r#"{"needed":0.0,"other":null}"#, Some((0, None)));
        for wrong in [r#"{}"#, r#"{"needed":null}"#, r#"{"needed":7.5}"#, r#"{"needed":-1}"#] {
            check(wrong, None);
        }
        for wrong in [r#"{"needed":65536.0}"#, r#"{"needed":"7"}"#, r#"{"needed":1,"other":1e17}"#] {
            check(wrong, None);
        }
    }
}
