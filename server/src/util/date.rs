//! Formats dates and durations for people. JSON output has milliseconds since 1970 instead.

const DAY_S: i64 = 24 * 3600;
/// Days from 0000-03-01 to 1970-01-01 in the Gregorian calendar, and in its cycle of 400 years.
const DAYS_TO_1970: i64 = 719_468;
const CYCLE_DAYS: i64 = 146_097;

/// `2026-12-24 08:50:55 UTC`.
#[must_use]
pub fn utc(unix_ms: i64) -> String {
    format!("{} UTC", date_and_time(unix_ms, ' '))
}

/// `2026-12-24T08:50:55Z`, for payloads whose format demands it.
pub(crate) fn rfc3339(unix_ms: i64) -> String {
    format!("{}Z", date_and_time(unix_ms, 'T'))
}

fn date_and_time(unix_ms: i64, between: char) -> String {
    let seconds = unix_ms.div_euclid(1000);
    // Years begin in March here, so that the leap day is the last one.
    let days = seconds.div_euclid(DAY_S) + DAYS_TO_1970;
    let (cycle, day) = (days.div_euclid(CYCLE_DAYS), days.rem_euclid(CYCLE_DAYS));
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (month, next) = if month < 10 { (month + 3, 0) } else { (month - 9, 1) };
    let year = year + cycle * 400 + next;
    let time = seconds.rem_euclid(DAY_S);
    let (hour, minute, second) = (time / 3600, time / 60 % 60, time % 60);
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
