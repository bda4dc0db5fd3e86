//! Aggregates the counters of the STUN and TURN state machines.
//!
//! Each state machine has its own counters, which are only modified by its own thread. This module
//! collects and sums them on each scrape.

use meetpoint_relay::ShardState;
use meetpoint_turn::{Counters, ErrorCounters, RelayCounters, Traffic};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::instruments::Labels;
use crate::types::refusal_causes::CAUSES;

/// Registers a family of counters. Numbers with the same labels are added up.
fn counters<const N: usize>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    numbers: impl IntoIterator<Item = (Labels<N>, u64)>,
) {
    let family = Family::<Labels<N>, Counter>::default();
    for (labels, number) in numbers {
        family.get_or_create(&labels).inc_by(number);
    }
    registry.register(name, help, family);
}

/// Registers the machines' counters in the registry of one scrape.
pub(super) fn register(registry: &mut Registry, machines: &[ShardState]) {
    let all = || machines.iter().map(|machine| &machine.counters);
    let help = "Datagrams and stream frames received and sent by the STUN and TURN listeners";
    counters(
        registry,
        "stun_datagrams",
        help,
        all().flat_map(|all| {
            [([("direction", "in")], all.datagrams_in), ([("direction", "out")], all.datagrams_out)]
        }),
    );
    let help = "STUN and TURN success responses by method";
    counters(registry, "stun_success_responses", help, all().flat_map(successes));
    let help = "STUN and TURN error responses by method and error code";
    counters(registry, "stun_error_responses", help, all().flat_map(errors));
    let help = "Datagrams dropped by the STUN server without a response, by reason";
    counters(registry, "stun_dropped", help, all().flat_map(dropped));
    let help = "Dial-back probes, which test whether a node is reachable";
    counters(registry, "dial_backs", help, all().flat_map(dial_backs));
    let relays = || all().map(|all| &all.relay);
    let help = "Relayed datagrams by direction; datagrams between two allocations on this server \
                (`inside`) are also counted in the other two directions";
    counters(
        registry,
        "relay_packets",
        help,
        relays().flat_map(|relay| by_direction(relay, |traffic| traffic.packets)),
    );
    let help = "Relayed payload bytes by direction";
    let bytes = relays().flat_map(|relay| by_direction(relay, |traffic| traffic.bytes));
    counters(registry, "relay_bytes", help, bytes);
    let help = "Datagrams relayed in the kernel (--relay-kernel) in either direction; also \
                included in the total of relayed datagrams";
    let in_kernel: Counter = Counter::default();
    in_kernel.inc_by(relays().map(|relay| relay.offloaded.packets).sum());
    registry.register("relay_kernel_packets", help, in_kernel);
    let help = "Datagrams dropped by the relay, by reason";
    counters(registry, "relay_dropped", help, relays().flat_map(not_relayed));
    let help = "TURN requests rejected for exceeding a quota, by quota type";
    counters(registry, "relay_quota_refusals", help, relays().flat_map(refused));
    let help = "STUN and TURN requests with invalid credentials, by reason (excludes requests from nodes)";
    counters(registry, "relay_failed_logins", help, all().flat_map(failed_logins));
    let help = "Requests and packets that the relay rejected, by reason";
    counters(registry, "relay_refusals", help, machines.iter().flat_map(refusals));
    let ended: u64 = relays().map(|relay| relay.ended).sum();
    counters(
        registry,
        "relay_allocations_ended",
        "TURN allocations that expired or were closed",
        [([], ended)],
    );
    let allocations = Gauge::<i64>::default();
    allocations.set(machines.iter().map(|machine| machine.allocations as i64).sum());
    registry.register("relay_allocations", "Active TURN allocations", allocations);
}

/// Registers the totals that the linked seeds have reported.
pub(super) fn register_seeds(registry: &mut Registry, allocations: u64, bytes: u64) {
    let help = "Payload bytes relayed by linked seeds, in both directions";
    counters(registry, "seed_relay_bytes", help, [([], bytes)]);
    let current = Gauge::<i64>::default();
    current.set(i64::try_from(allocations).unwrap_or(i64::MAX));
    registry.register("seed_relay_allocations", "Active TURN allocations on linked seeds", current);
}

fn successes(all: &Counters) -> [(Labels<1>, u64); 5] {
    let relay = &all.relay;
    [
        ([("method", "binding")], all.binding.anonymous + all.binding.authenticated),
        ([("method", "allocate")], relay.allocate),
        ([("method", "refresh")], relay.refresh),
        ([("method", "create_permission")], relay.create_permission),
        ([("method", "channel_bind")], relay.channel_bind),
    ]
}

fn errors(all: &Counters) -> impl Iterator<Item = (Labels<2>, u64)> {
    let by = &all.errors_by_method;
    let methods: [(&'static str, &ErrorCounters); 5] = [
        ("binding", &by.binding),
        ("allocate", &by.allocate),
        ("refresh", &by.refresh),
        ("create_permission", &by.create_permission),
        ("channel_bind", &by.channel_bind),
    ];
    methods.into_iter().flat_map(|(method, errors)| {
        errors.by_code().map(|(code, count)| ([("method", method), ("code", code_label(code))], count))
    })
}

/// The label value of an error code.
const fn code_label(code: u16) -> &'static str {
    match code {
        401 => "401",
        403 => "403",
        405 => "405",
        420 => "420",
        437 => "437",
        438 => "438",
        440 => "440",
        441 => "441",
        442 => "442",
        443 => "443",
        486 => "486",
        508 => "508",
        _ => "400",
    }
}

fn dropped(all: &Counters) -> [(Labels<1>, u64); 13] {
    let dropped = &all.dropped;
    [
        ("not_stun", dropped.not_stun),
        ("malformed", dropped.malformed),
        ("fingerprint", dropped.fingerprint),
        ("indication", dropped.indication),
        ("response", dropped.response),
        ("unsupported_method", dropped.unsupported_method),
        ("unusable_source", dropped.unusable_source),
        ("unknown_listener", dropped.unknown_listener),
        ("source_budget", dropped.source_budget),
        ("amplified_budget", dropped.amplified_budget),
        ("redirected_budget", dropped.redirected_budget),
        ("no_wall_time", dropped.no_wall_time),
        ("outputs_full", dropped.outputs_full),
    ]
    .map(|(reason, count)| ([("reason", reason)], count))
}

fn dial_backs(all: &Counters) -> [(Labels<1>, u64); 3] {
    let dial_back = &all.dial_back;
    [("started", dial_back.started), ("impossible", dial_back.impossible), ("refused", dial_back.refused)]
        .map(|(outcome, count)| ([("outcome", outcome)], count))
}

fn by_direction(relay: &RelayCounters, number: impl Fn(&Traffic) -> u64) -> [(Labels<1>, u64); 3] {
    [("to_peer", &relay.to_peer), ("to_client", &relay.to_client), ("inside", &relay.inside)]
        .map(|(direction, traffic)| ([("direction", direction)], number(traffic)))
}

fn not_relayed(relay: &RelayCounters) -> [(Labels<1>, u64); 12] {
    let dropped = &relay.dropped;
    [
        ("no_allocation", dropped.no_allocation),
        ("no_route", dropped.no_route),
        ("no_channel", dropped.no_channel),
        ("no_permission", dropped.no_permission),
        ("forbidden", dropped.forbidden),
        ("malformed", dropped.malformed),
        ("not_introduced", dropped.not_introduced),
        ("icmp", dropped.icmp),
        ("rate", dropped.rate),
        ("rate_per_user", dropped.rate_per_user),
        ("rate_per_source", dropped.rate_per_source),
        ("rate_total", dropped.rate_total),
    ]
    .map(|(reason, count)| ([("reason", reason)], count))
}

fn failed_logins(all: &Counters) -> [(Labels<1>, u64); 4] {
    let failed = &all.failed_logins;
    [
        ("realm", failed.realm),
        ("expired", failed.expired),
        ("unknown_user", failed.unknown_user),
        ("password", failed.password),
    ]
    .map(|(reason, count)| ([("reason", reason)], count))
}

fn refusals(shard: &ShardState) -> impl Iterator<Item = (Labels<1>, u64)> {
    CAUSES.iter().map(|cause| {
        let count = shard.refusals.0.get(&cause.reason).map_or(0, |history| history.count);
        ([("reason", cause.code)], count)
    })
}

fn refused(relay: &RelayCounters) -> [(Labels<1>, u64); 11] {
    let refused = &relay.refused;
    [
        ("allocations_per_user", refused.allocations_per_user),
        ("allocations_per_source", refused.allocations_per_source),
        ("allocations", refused.allocations),
        ("draining", refused.draining),
        ("ports", refused.ports),
        ("permissions", refused.permissions),
        ("channels", refused.channels),
        ("shared_ports", refused.shared_ports),
        ("flows", refused.flows),
        ("ambiguous_peer", refused.ambiguous_peer),
        ("disabled", refused.disabled),
    ]
    .map(|(quota, count)| ([("quota", quota)], count))
}
