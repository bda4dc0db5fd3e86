//! Quotas for STUN and the relay.

use std::num::{NonZeroU16, NonZeroU32, NonZeroU64};
use std::time::Duration;

use clap::Args;
use meetpoint_io::size::parse_rate;
use meetpoint_turn::{ByteRate, Limits, Rate, RelayLimits};

/// The burst of a rate is a fifth of a second's worth, so that a little jitter loses no packets.
const BURSTS_PER_S: u64 = 5;
/// The smallest burst: the longest datagram has to fit into it.
const MIN_BURST_BYTES: u64 = 65_536;

/// Quotas, which are shared by all threads and cannot be disabled.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Quotas")]
pub struct QuotaArgs {
    /// Maximum number of STUN responses per second to each IPv4 address or IPv6 /64.
    ///
    /// Bursts of twice this number are allowed. In addition, responses that are larger than their
    /// request are limited to five times this rate across all sources. Plain Binding responses do
    /// not count toward that second limit.
    #[arg(long, env = "MEETPOINT_STUN_BUDGET", value_name = "PER_SECOND", default_value = "200", value_parser = super::count)]
    pub stun_budget: NonZeroU32,
    /// Maximum total number of relay allocations.
    #[arg(long, env = "MEETPOINT_RELAY_ALLOCATIONS", value_name = "N", default_value = "8192", value_parser = super::count)]
    pub relay_allocations: NonZeroU32,
    /// Maximum number of relay allocations per user.
    ///
    /// A browser creates three to six allocations for each connection.
    #[arg(long, env = "MEETPOINT_RELAY_ALLOCATIONS_PER_USER", value_name = "N", default_value = "1024", value_parser = super::count)]
    pub relay_allocations_per_user: NonZeroU32,
    /// Maximum number of relay allocations per source address.
    #[arg(long, env = "MEETPOINT_RELAY_ALLOCATIONS_PER_SOURCE", value_name = "N", default_value = "512", value_parser = super::count)]
    pub relay_allocations_per_source: NonZeroU32,
    /// Maximum number of TURN permissions per allocation.
    ///
    /// The same limit applies to the number of channels. A Meetpoint node may have 512 times as many.
    #[arg(long, env = "MEETPOINT_RELAY_PEERS", value_name = "N", default_value = "128", value_parser = super::small_count)]
    pub relay_peers: NonZeroU16,
    /// Bandwidth limit per allocation, in bytes per second.
    ///
    /// The limit applies to both directions combined. All bandwidth limits accept the suffixes k, M
    /// and G.
    #[arg(long, env = "MEETPOINT_RELAY_RATE", value_name = "BYTES", default_value = "12.5M", value_parser = parse_rate)]
    pub relay_rate: NonZeroU64,
    /// Bandwidth limit per user, in bytes per second.
    #[arg(long, env = "MEETPOINT_RELAY_RATE_PER_USER", value_name = "BYTES", default_value = "25M", value_parser = parse_rate)]
    pub relay_rate_per_user: NonZeroU64,
    /// Bandwidth limit per source address, in bytes per second.
    #[arg(long, env = "MEETPOINT_RELAY_RATE_PER_SOURCE", value_name = "BYTES", default_value = "62.5M", value_parser = parse_rate)]
    pub relay_rate_per_source: NonZeroU64,
    /// Bandwidth limit for the whole relay, in bytes per second.
    #[arg(long, env = "MEETPOINT_RELAY_RATE_TOTAL", value_name = "BYTES", default_value = "125M", value_parser = parse_rate)]
    pub relay_rate_total: NonZeroU64,
    /// How long an allocation can still be refreshed after its time-limited credentials expire.
    ///
    /// The maximum is 168h. With 0s, calls are disconnected soon after their credentials expire.
    #[arg(long, env = "MEETPOINT_RELAY_CREDENTIAL_GRACE", value_name = "TIME", default_value = "24h", value_parser = grace)]
    pub relay_credential_grace: Duration,
}

impl QuotaArgs {
    /// Converts the flags to the limits of the STUN and TURN machine.
    pub(super) fn limits(&self) -> Limits {
        let budget = self.stun_budget.get();
        let answers = |per_s: u32| Rate::new(per_s, per_s.saturating_mul(2));
        let defaults = Limits::default();
        let introductions = self.relay_allocations.get().saturating_mul(8) as usize;

        Limits {
            source: answers(budget),
            amplified: answers(budget.saturating_mul(5)),
            redirected: answers(budget),
            relay: RelayLimits {
                allocations_per_user: self.relay_allocations_per_user.get(),
                allocations_per_source: self.relay_allocations_per_source.get(),
                allocations: self.relay_allocations.get(),
                introductions: introductions.max(defaults.relay.introductions),
                permissions: self.relay_peers.get(),
                channels: self.relay_peers.get(),
                permissions_total: self.relay_allocations.get().saturating_mul(32),
                channels_total: self.relay_allocations.get().saturating_mul(32),
                rate: byte_rate(self.relay_rate),
                rate_per_user: byte_rate(self.relay_rate_per_user),
                rate_per_source: byte_rate(self.relay_rate_per_source),
                rate_total: byte_rate(self.relay_rate_total),
                credential_grace: self.relay_credential_grace,
            },
            ..defaults
        }
    }
}

fn byte_rate(per_s: NonZeroU64) -> ByteRate {
    ByteRate::new(per_s.get(), (per_s.get() / BURSTS_PER_S).max(MIN_BURST_BYTES))
}

/// Parses a time of up to a week, the longest lifetime of credentials.
fn grace(text: &str) -> Result<Duration, String> {
    const MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);
    let unit_s = match text.chars().last().map(|unit| unit.to_ascii_lowercase()) {
        Some('s') => 1,
        Some('m') => 60,
        Some('h') => 60 * 60,
        _ => 0,
    };
    let count: Option<u32> = text.get(..text.len().saturating_sub(1)).and_then(|count| count.parse().ok());
    let time = count.filter(|_| unit_s > 0).map(|count| Duration::from_secs(u64::from(count) * unit_s));
    time.filter(|time| *time <= MAX)
        .ok_or_else(|| "expected a duration of up to 168h, for example 24h or 0s".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        quotas: QuotaArgs,
    }

    #[test]
    fn defaults_are_those_of_the_machine() {
        let flags = Flags::parse_from(["flags"]);
        assert_eq!(flags.quotas.limits(), Limits::default());
    }

    #[test]
    fn credential_grace_is_parsed_up_to_a_week() {
        let check = |text: &str, expect_s: Option<u64>| {
            assert_eq!(grace(text).ok(), expect_s.map(Duration::from_secs), "{text:?}");
        };
        check("24h", Some(86_400));
        check("90m", Some(5_400));
        check("90M", Some(5_400));
        check("0s", Some(0));
        check("168h", Some(604_800));
        for bad in ["169h", "", "h", "24", "-1h", "1d", "24 h", "99999999999h", "\u{e9}"] {
            check(bad, None);
        }
    }
}
