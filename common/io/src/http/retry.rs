//! Parsing of the `Retry-After` header (RFC 9110, section 10.2.3).

use std::time::{Duration, SystemTime};

use http::HeaderMap;
use http::header::{DATE, RETRY_AFTER};
use httpdate::parse_http_date;

/// The wait that a response asks for, in seconds or by a date. A date counts from the response's `Date`, because clocks differ, or else
/// from `now`. The caller has to limit the result.
#[must_use]
pub fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok();
    let date = |name| parse_http_date(text(name)?).ok();
    match text(RETRY_AFTER)?.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => Some(date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or(now)).unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_is_read_from_seconds_or_a_date() {
        const EARLY: &str = "Thu, 01 Jan 1970 00:01:00 GMT";
        const LATE: &str = "Thu, 01 Jan 1970 00:10:00 GMT";
        for (value, date, seconds) in [
            ("7", "", Some(7)),
            (LATE, "", Some(600)),
            (LATE, EARLY, Some(540)),
            (EARLY, LATE, Some(0)),
            ("soon", "", None),
        ] {
            let headers =
                HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap()), (DATE, date.parse().unwrap())]);
            assert_eq!(
                retry_after(&headers, SystemTime::UNIX_EPOCH),
                seconds.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
