//! An authority's advice on when to renew a certificate (ACME Renewal Information, RFC 9773). That is how it announces a revocation.

use std::time::SystemTime;

use chrono::DateTime;
use meetpoint_io::http::retry_after;
use serde_json::Value;

use crate::client::Client;
use crate::order::Failure;
use crate::x509::identifier;

/// The authority's answer about one certificate.
pub(crate) struct Advice {
    /// A random time in the suggested window, in seconds since 1970.
    pub(crate) renewal_s: u64,
    /// The delay until the next query, if the authority names one.
    pub(crate) retry_after_s: Option<u64>,
}

/// Asks about the first certificate of a chain in PEM.
pub(crate) async fn ask(directory: &str, chain: &str) -> Result<Advice, Failure> {
    let id = identifier(chain).ok_or("the certificate has no authority key identifier")?;
    let client = Client::new().await?;
    let directory: Value = serde_json::from_slice(client.get(directory).await?.body())?;
    let url = directory["renewalInfo"]
        .as_str()
        .ok_or("the certificate authority does not provide renewal information")?;
    let response = client.get(&format!("{}/{id}", url.trim_end_matches('/'))).await?;
    let random = getrandom::u64().unwrap_or_default();
    let renewal_s = time_in_window(&serde_json::from_slice(response.body())?, random);
    Ok(Advice {
        renewal_s: renewal_s.ok_or_else(|| {
            format!("the response contains no renewal window (status {})", response.status())
        })?,
        retry_after_s: retry_after(response.headers(), SystemTime::now()).map(|delay| delay.as_secs()),
    })
}

fn time_in_window(answer: &Value, random: u64) -> Option<u64> {
    let time_s = |field: &str| {
        let time = DateTime::parse_from_rfc3339(answer["suggestedWindow"][field].as_str()?).ok()?;
        u64::try_from(time.timestamp()).ok()
    };
    let start_s = time_s("start")?;
    Some(start_s + random.checked_rem(time_s("end")?.checked_sub(start_s)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_is_within_a_valid_window() {
        for (end, expect) in [
            ("1970-01-01T01:02:00.5+01:00", Some(70)),
            ("1970-01-01T00:01:00Z", None),
            ("1970-01-01T00:00:00Z", None),
            ("soon", None),
        ] {
            let answer =
                serde_json::json!({ "suggestedWindow": { "start": "1970-01-01T00:01:00Z", "end": end } });
            assert_eq!(time_in_window(&answer, 610), expect, "{end}");
        }
    }
}
