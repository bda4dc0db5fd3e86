//! Human-readable formatting of dates and durations.
//!
//! JSON output uses Unix timestamps in milliseconds instead.

use time::UtcDateTime;

const DAY_S: i64 = 24 * 3600;

/// `2026-12-24 08:50:55 UTC`.
#[must_use]
pub fn utc(unix_ms: i64) -> String {
    format!("{} UTC", date_and_time(unix_ms, ' '))
}

/// `2026-12-24T08:50:55Z`, for payloads whose format demands it.
#[must_use]
pub fn rfc3339(unix_ms: i64) -> String {
    format!("{}Z", date_and_time(unix_ms, 'T'))
}

/// Shows times after the year 9999 as its last second.
fn date_and_time(unix_ms: i64, between: char) -> String {
    let seconds = unix_ms.div_euclid(1000);
    let limit = if seconds < 0 { UtcDateTime::MIN } else { UtcDateTime::MAX };
    let at = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(limit);

    let (year, month, day) = at.to_calendar_date();
    let month = u8::from(month);
    let (hour, minute, second) = at.as_hms();
    format!("{year:04}-{month:02}-{day:02}{between}{hour:02}:{minute:02}:{second:02}")
}

/// A time in its two largest units: `3 h 12 min`.
#[must_use]
pub fn span(seconds: i64) -> String {
    match seconds {
        ..60 => format!("{seconds} s"),
        60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3600..DAY_S => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
        _ => format!("{} days {} h", seconds / DAY_S, seconds / 3600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_follow_the_gregorian_calendar() {
        let check = |unix_ms: i64, expect: &str| assert_eq!(utc(unix_ms), format!("{expect} UTC"));
        check(0, "1970-01-01 00:00:00");
        check(-1, "1969-12-31 23:59:59");
        check(951_782_400_000, "2000-02-29 00:00:00");
        check(951_868_800_000, "2000-03-01 00:00:00");
        check(1_735_689_599_999, "2024-12-31 23:59:59");
        check(1_798_102_176_484, "2026-12-24 08:49:36");
        check(4_107_542_400_000, "2100-03-01 00:00:00");
        check(i64::MAX, "9999-12-31 23:59:59");
    }

    #[test]
    fn spans_have_two_units() {
        for (seconds, expect) in
            [(0, "0 s"), (61, "1 min 1 s"), (11_520, "3 h 12 min"), (2 * DAY_S + 3_600, "2 days 1 h")]
        {
            assert_eq!(span(seconds), expect);
        }
    }
}
