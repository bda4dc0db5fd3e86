//! Explains the coturn options that have no corresponding setting.

use meetpoint_proto::shown::{HIDDEN, may_be_secret};

use super::command_line::{DOCKER_OPTION, DOCKER_PORT};
use super::state::{Import, Section};

/// Groups of space-separated options, each with its reason.
type Reasons = &'static [(&'static str, &'static str)];

/// Boolean options that only make a difference if they are enabled.
const UNSUPPORTED_SWITCHES: Reasons = &[
    ("no-auth", "the relay always requires credentials; set relay-secret or add a static user"),
    (
        "no-stun secure-stun",
        "STUN Binding requests are always accepted without credentials, subject to stun-budget",
    ),
    (
        "no-rfc5780 no-stun-backward-compatibility response-origin-only-with-rfc5780",
        "NAT discovery (RFC 5780) and classic STUN (RFC 3489) cannot be disabled; their responses \
         are limited by stun-budget",
    ),
    ("dtls", "DTLS is not supported; clients must use UDP, TCP or TLS"),
    ("oauth", "OAuth is not supported; use relay-secret"),
    ("server-relay", "the relay always checks TURN permissions"),
    ("tlsv1 tlsv1_1 no-tlsv1_2", "the supported TLS versions are always 1.2 and 1.3"),
];

const UNSUPPORTED: Reasons = &[
    ("config-file", "that file was not read, so its rules are missing; add its lines to this file"),
    (
        "userdb db psql-userdb sql-userdb mysql-userdb mongo-userdb redis-userdb \
         secret-key-file",
        "databases are not imported; if yours contains secrets or users, add them with \
         relay-secret or `meetpoint relay users set NAME`",
    ),
    ("redis-statsdb", "statistics are not sent to Redis; use /metrics or `meetpoint relay usage`"),
    ("listening-device relay-device", "interfaces are selected by address; set stun and relay-ip"),
    (
        "aux-server alt-tls-listening-port",
        "additional listeners are not imported; stun-tcp and stun-tls each accept two addresses \
         per family",
    ),
    (
        "alternate-server tls-alternate-server tcp-alternate-server udp-alternate-server \
         udp-self-balance",
        "redirects are not supported; list all relays in your application",
    ),
    (
        "tcp-proxy-port",
        "add your proxy's address to trusted-proxy, and forward the PROXY protocol to the \
         stun-tcp port",
    ),
    ("rest-api-separator", "the separator in usernames is always a colon"),
    ("pkey-pwd", "encrypted keys are not supported; decrypt the key with `openssl pkey`"),
    (
        "CA-file raw-public-keys",
        "client certificates and raw public keys are not supported; intermediate certificates \
         belong in tls-cert",
    ),
    ("acme-redirect", "ACME requests are not redirected; enable acme to obtain certificates automatically"),
    (
        "max-allocate-lifetime max-allocate-timeout channel-lifetime permission-lifetime",
        "TURN lifetimes and timeouts are not configurable",
    ),
    (
        "keep-address-family allocation-default-address-family",
        "the default address family is not configurable; clients can request IPv4 or IPv6",
    ),
    (
        "prometheus-path prometheus-username-labels prometheus-tls prometheus-cert \
         prometheus-key",
        "the metrics listener always serves /metrics over plain HTTP, without usernames",
    ),
    (
        "proc-user proc-group",
        "the server does not switch users; start it as an unprivileged user, as the systemd \
         unit does",
    ),
    (
        "log-file syslog syslog-facility no-stdout-log",
        "the log is written to stderr, where systemd or Docker collects it",
    ),
    ("unauthorized-ratelimit unauthorized-ratelimit-rps", "use stun-budget to limit responses"),
    ("multiplex-peer-max-peers", "use relay-peers to limit the peers of an allocation"),
    ("drain-min-allocations", "use drain-timeout to limit the duration of a shutdown"),
    (
        "check-origin-consistency server-name",
        "there is a single realm, and ORIGIN and OAuth are not supported",
    ),
];

const NOT_NEEDED: Reasons = &[
    ("no-config-file", "no other file is read"),
    ("lt-cred-mech", "the relay always uses long-term credentials"),
    ("no-tcp-relay", "the relay only uses UDP to reach peers"),
    ("no-multicast-peers no-loopback-peers", "these peers are blocked by default"),
    ("stale-nonce stateless-nonce stateless-nonce-secret", "nonces are managed automatically"),
    ("mobility", "clients can always request mobility"),
    (
        "fingerprint prod software-attribute no-software-attribute include-reason-string \
         rfc5780 stun-backward-compatibility rfc3489-compatibility rfc5766-channel-numbers \
         respond-http-unsupported drop-invalid-packets",
        "this protocol detail is handled automatically and is not configurable",
    ),
    (
        "no-sslv2 no-sslv3 no-tlsv1 no-tlsv1_1 cipher-list ec-curve-name dh-file dh566 dh1066 \
         dh2066",
        "only TLS 1.2 and 1.3 with modern cipher suites are enabled",
    ),
    (
        "cli no-cli cli-ip cli-port cli-password cli-max-output-sessions web-admin web-admin-ip \
         web-admin-port web-admin-listen-on-workers",
        "`meetpoint relay` and the dashboard replace coturn's consoles",
    ),
    (
        "verbose Verbose simple-log log-min-level log-binding new-log-timestamp \
         new-log-timestamp-format drop-invalid-packets-log udp-recvmmsg-log udp-sendmmsg-log",
        "use log-level and log-format to adjust the log",
    ),
    ("daemon pidfile", "the server runs in the foreground, under systemd or Docker"),
    ("udp-gso udp-recvmmsg sock-buf-size cpus ne", "sockets and threads are tuned automatically"),
    ("no-auth-pings no-dynamic-ip-list no-dynamic-realms", "no external database is used"),
    ("prometheus-port prometheus-address", "prometheus is not enabled"),
    ("multiplex-peer-port", "multiplex-peer is not enabled"),
];

/// Reports all remaining lines, and returns how many of them are not coturn options.
pub(super) fn report(import: &mut Import) -> usize {
    for (key, reason) in options(UNSUPPORTED_SWITCHES) {
        if let Some(line) = import.take_switch(key) {
            import.reject(&line, reason);
        }
    }

    report_docker_options(import);
    import.note(
        "The server always supports NAT discovery (RFC 5780), classic STUN (RFC 3489) and mobility \
         (RFC 8016), even if coturn did not.",
    );

    let mut unknown = 0;
    for mut line in import.take_rest() {
        let find = |reasons| options(reasons).find(|(key, _)| *key == line.key);
        if let Some((_, reason)) = find(UNSUPPORTED) {
            import.reject(&line, reason);
        } else if let Some((_, reason)) = find(NOT_NEEDED) {
            import.remark(Section::NotNeeded, &line, reason);
        } else {
            // The line could be a secret that was wrapped, or that follows the wrong separator.
            let is_name = line
                .key
                .trim_end_matches(':')
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
            if !is_name || may_be_secret(&line.key) {
                line.key = HIDDEN.to_owned();
            }
            import.reject(&line, "unknown option; check its spelling, and use the form KEY=VALUE");
            unknown += 1;
        }
    }
    unknown
}

/// Returns the options that this module has a reason for.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    [UNSUPPORTED_SWITCHES, UNSUPPORTED, NOT_NEEDED].into_iter().flat_map(options).map(|(key, _)| key)
}

fn report_docker_options(import: &mut Import) {
    for line in [DOCKER_PORT, "ports:"].map(|key| import.take_all(key)).into_iter().flatten() {
        let reason = "Docker only exposed the published addresses and ports, but these settings do not \
                      restrict the listeners; publish the same ones for Meetpoint, or use a firewall";
        import.reject(&line, reason);
    }

    for line in import.take_all(DOCKER_OPTION) {
        let reason = match line.value.as_str() {
            "v" | "volume" | "mount" => {
                "if coturn reads a turnserver.conf from this volume, add its lines to this file"
            }
            "e" | "env" | "env-file" => "environment variables are not imported",
            "net" | "network" => "use the same network for Meetpoint's container",
            _ => "Docker's own options are not imported",
        };
        import.remark(Section::Check, &line, reason);
    }
}

fn options(reasons: Reasons) -> impl Iterator<Item = (&'static str, &'static str)> {
    reasons.iter().flat_map(|&(keys, reason)| keys.split(' ').map(move |key| (key, reason)))
}
