//! Checks `docs/reference/limits.md` against the code. Most limits are private constants, so their
//! values are read from the source files.

use std::fs;

const PAGE: &str = "docs/reference/limits.md";

/// A file, one of its constants or fields, and the text of the page with `#` in place of the value.
const VALUES: &[(&str, &str, &str)] = &[
    ("common/broker/src/limits.rs", "path_reports", "# shared"),
    ("common/broker/src/limits.rs", "requests", "# in total"),
    ("common/broker/src/limits.rs", "requests_per_presence", "# pending"),
    ("common/broker/src/limits.rs", "starting_tickets", "# starting attempts"),
    ("common/broker/src/limits.rs", "ticket_lifetime", "after # s"),
    ("common/broker/src/limits.rs", "tickets_per_asker", "# from a node"),
    ("common/broker/src/limits.rs", "tickets_per_pair", "# per pair"),
    ("common/broker/src/limits.rs", "tickets_per_target", "# to a node"),
    ("common/broker/src/access/permits.rs", "MAX_WATCHED", "# per node"),
    ("common/broker/src/access/permits.rs", "MAX_WATCHES", "# per cluster"),
    ("sdk/agent/src/agent/capacity.rs", "MAX_TICKETS", "# in progress"),
    ("sdk/agent/src/api/limit.rs", "DEFAULT_MAX_PEERS", "# peers"),
    ("sdk/agent/src/health.rs", "MAX_TIMER_LAG", "# ms late"),
    ("sdk/agent/src/health.rs", "MIN_REPAIRS", "# concurrent repairs"),
    ("sdk/agent/src/relay/client/numbers.rs", "MAX_CHANNELS", "# channels"),
    ("sdk/agent/src/relay/client/peers.rs", "MAX_ADDRESSES", "# addresses"),
    ("sdk/agent/src/requests.rs", "MAX_IN_FLIGHT", "# connect requests"),
    ("sdk/agent/src/requests.rs", "MAX_REQUESTS", "# open requests"),
    ("sdk/src/api/connect_history.rs", "MAX_PEERS", "# peers in the history"),
    ("sdk/src/api/lifetime.rs", "MAX_REPORTS", "# reports"),
    ("sdk/src/api/service.rs", "BACKLOG", "# per service"),
    ("sdk/src/api/shared.rs", "EVENT_QUEUE", "# unread events"),
    ("sdk/src/node/builder/limits.rs", "MAX_PEERS", "at most #"),
    ("sdk/src/quic.rs", "DATAGRAM_BUFFER_LEN", "# MiB of unread datagrams"),
    ("sdk/src/quic.rs", "DEFAULT_MAX_STREAMS", "# open streams"),
    ("sdk/src/quic.rs", "MAX_WAITING_HANDSHAKES", "# callers wait"),
    ("sdk/src/quic/acceptor.rs", "PEERS_PER_HANDSHAKE", "# of `max_peers`"),
    ("sdk/src/quic/flow/budget.rs", "INITIAL_WINDOW", "# KiB of stream data"),
    ("sdk/src/quic/flow/budget.rs", "per_peer", "# MiB per peer"),
    ("sdk/src/quic/flow/budget.rs", "total", "# GiB in total"),
    ("sdk/src/quic/flow/receiver.rs", "DISCARD_TIMEOUT", "# s of discarding"),
    ("sdk/src/quic/flow/receiver.rs", "INITIAL_DATAGRAM_SPACE", "# KiB of datagrams"),
    ("sdk/src/quic/flow/receiver.rs", "LEADER_STALL_TIMEOUT", "# s without progress"),
    ("sdk/src/quic/flow/receiver.rs", "STALL_TIMEOUT", "# s of waiting"),
    ("sdk/src/quic/flow/streams.rs", "BASE_STREAM_WINDOW", "# MiB per unread stream"),
    ("sdk/src/quic/flow/streams.rs", "MAX_EXTRA", "# MiB for widening"),
    ("sdk/src/quic/protocols.rs", "ACCEPT_QUEUE", "# per protocol"),
    ("sdk/src/quic/protocols.rs", "MAX_PROTOCOLS", "# protocols"),
    ("sdk/src/quic/transport.rs", "EXTRA_SEND_WINDOW", "plus # MiB"),
    ("sdk/src/quic/transport.rs", "LONG_PATH_STREAM_WINDOW", "# MiB per stream"),
    ("sdk/src/quic/transport.rs", "MAX_SHORT_PATH_RTT", "# ms of round-trip"),
    ("sdk/src/server/control.rs", "OUTGOING_QUEUE", "# messages"),
    ("sdk/src/socket/mux.rs", "PEERS_PER_QUEUED_STUN", "# of `max_peers`"),
    ("sdk/src/socket/mux/data_channels/web.rs", "MAX_CHANNELS", "# data channels"),
    ("sdk/src/socket/mux/family.rs", "SOCKET_BUFFER_LEN", "# MiB per UDP socket"),
    ("server/relay/src/stream/limiter.rs", "MAX_CONNECTIONS", "# in total"),
    ("server/relay/src/stream/limiter.rs", "MAX_CONNECTIONS_PER_SOURCE", "# per source"),
    ("server/src/http/control/message_rate.rs", "PEER_MESSAGE_BURST", "# about peers"),
    ("server/src/net/join_queue.rs", "REPLICATED_WAIT", "# s if replicated"),
    ("server/src/net/join_queue.rs", "STANDALONE_WAIT", "# s if standalone"),
    ("server/src/net/join_queue/window.rs", "MIN_LIMIT", "# per server"),
    ("server/src/relay/seed_link.rs", "MAX_CLIENTS", "# per seed"),
    ("server/src/seeds/relay_tunnel.rs", "MAX_TUNNELS", "# tunnels"),
    ("server/src/service/broker_channel.rs", "MAX_WAITING_MESSAGES", "# messages"),
    ("server/src/service/broker_channel/queue.rs", "MAX_BORROWED_SLOTS", "# slots"),
    ("server/turn/src/relay/allocation.rs", "NODE_REQUEST_RATE", "# per second"),
    ("server/turn/src/relay/quota.rs", "NODE_PEERS_FACTOR", "# times as many"),
];

fn read(path: &str) -> String {
    fs::read_to_string(super::root().join(path)).expect(path)
}

/// Evaluates the start of an expression such as `1_024`, `2 << 20` or `Duration::from_secs(7)`.
fn evaluate(expression: &str) -> Option<u64> {
    let expression = expression.split([',', ';', ')', '}']).next()?.rsplit(['=', '(']).next()?;
    let digits = expression.replace(['_', ' '], "");
    let (base, shift) = digits.split_once("<<").unwrap_or((digits.as_str(), "0"));

    base.parse::<u64>().ok()?.checked_shl(shift.parse().ok()?)
}

#[test]
fn every_counted_limit_is_listed() {
    let page = read(PAGE);

    for (heading, directory, method) in
        [("Node", "sdk/agent", "name("), ("Server", "common/broker", "as_str(")]
    {
        let section = page.split("\n## ").find(|text| text.starts_with(heading)).expect(heading);
        let source = read(&format!("{directory}/src/api/limit.rs"));
        let function = source.split(" fn ").find(|text| text.starts_with(method)).expect(method);
        assert!(function.contains('"'), "found no names in {directory}");

        for name in function.split('"').skip(1).step_by(2) {
            assert!(section.contains(&format!("\n| `{name}` |")), "{PAGE} lacks `{name}` under {heading}");
        }
    }
}

#[test]
fn values_match_the_constants() {
    let page = read(PAGE).replace([',', '.'], "").replace('\n', " ");

    for &(file, name, text) in VALUES {
        let value = read(file).split(&format!(" {name}: ")).skip(1).find_map(evaluate).expect(name);
        let units = [("KiB", 1_u64 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];
        let unit = units.into_iter().find(|&(unit, _)| text.contains(unit)).map_or(1, |(_, bytes)| bytes);
        assert_eq!(value % unit, 0, "{name} needs a smaller unit");

        let expected = text.replace('#', &(value / unit).to_string());
        assert!(page.contains(&format!(" {expected} ")), "{PAGE} lacks {expected:?} ({name} in {file})");
    }
}

/// Another test checks that the configuration reference matches the flags.
#[test]
fn defaults_match_the_flags() {
    let page = read(PAGE);
    let reference = read("docs/reference/configuration.md");
    let parts: Vec<&str> = page.split('`').collect();
    let stated: Vec<_> =
        parts.windows(3).filter(|part| part[0].starts_with("--") && part[1] == " (").collect();
    assert!(!stated.is_empty(), "found no defaults in {PAGE}");

    for part in stated {
        let start = format!("| `{} ", part[0]);
        let row = reference.lines().find(|line| line.starts_with(&start)).expect("an existing flag");
        assert!(row.contains(&format!("| `{}` |", part[2])), "{PAGE} states {} for {row}", part[2]);
    }
}
