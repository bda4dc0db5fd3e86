//! Translates coturn's relay ports, thread count and quotas.

use super::state::{Import, Section};

const MIN_PORT: u16 = 49152;
/// coturn's default for `multiplex-peer-port`.
const MULTIPLEX_PORT: u16 = 3480;
/// The number of threads to assume for `multiplex-peer` if the file does not specify it.
const MULTIPLEX_THREADS: u16 = 2;

/// The coturn option, our setting, and the factor between them. Both servers measure bandwidth in
/// bytes per second, but coturn limits each direction separately and we limit their sum.
const QUOTAS: [(&str, &str, u64); 4] = [
    ("user-quota", "relay-allocations-per-user", 1),
    ("total-quota", "relay-allocations", 1),
    ("max-bps", "relay-rate", 2),
    ("bps-capacity", "relay-rate-total", 2),
];

pub(super) fn translate(import: &mut Import) {
    port_range(import);
    let threads = threads(import);
    shared_ports(import, threads.unwrap_or(MULTIPLEX_THREADS));

    for (option, setting, factor) in QUOTAS {
        let Some(line) = import.take(option) else { continue };
        match import.parse::<u64>(&line, "a whole number") {
            Some(0) => {
                import
                    .reject(&line, format!("limits cannot be disabled, so the default of {setting} applies"));
            }
            Some(value) => {
                // TOML integers are signed.
                let value = value.saturating_mul(factor).min(i64::MAX.unsigned_abs());
                import.set_checked(&line, setting, value);
                if factor > 1 {
                    let reason = format!("doubled, because {setting} counts both directions together");
                    import.remark(Section::Check, &line, reason);
                }
            }
            None => {}
        }
    }
}

fn port_range(import: &mut Import) {
    let min = import.take_port("min-port");
    let max = import.take_port("max-port");
    if min.is_none() && max.is_none() {
        return;
    }

    let min = min.unwrap_or(MIN_PORT);
    let max = max.unwrap_or(u16::MAX);
    if min <= max {
        import.set("relay-ports", format!("{min}-{max}"));
    } else {
        import.note(format!("min-port ({min}) is above max-port ({max}), so relay-ports was not set."));
    }
}

fn threads(import: &mut Import) -> Option<u16> {
    let line = import.take("relay-threads")?;

    // In coturn, zero means that the listener's thread also relays.
    let count = import.parse::<u16>(&line, "a number of threads")?.max(1);
    import.set_checked(&line, "stun-threads", count);
    Some(count)
}

/// coturn uses two ports per thread, so the firewall should already allow this range.
fn shared_ports(import: &mut Import, threads: u16) {
    let Some(line) = import.take_switch("multiplex-peer") else { return };
    let first = import.take_port("multiplex-peer-port").unwrap_or(MULTIPLEX_PORT);
    let last = first.saturating_add(threads.saturating_mul(2) - 1);

    import.set_checked(&line, "relay-shared-ports", format!("{first}-{last}"));
    let advice = format!(
        "allow inbound UDP ports {first}-{last}; the size of this range limits how many clients can \
         reach the same peer address and port, and clients without ICE (such as turnutils_uclient -y) \
         may be unable to reach each other"
    );
    import.remark(Section::Check, &line, advice);
}
