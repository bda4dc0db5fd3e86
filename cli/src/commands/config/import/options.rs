//! The names of coturn's options, and which of them take a value.

use std::collections::BTreeSet;

use super::unsupported;

/// The short flags and their long names.
const SHORT_FLAGS: [(char, &str); 32] = [
    ('a', "lt-cred-mech"),
    ('A', "allocation-default-address-family"),
    ('b', "userdb"),
    ('B', "bps-capacity"),
    ('c', "config-file"),
    ('C', "rest-api-separator"),
    ('d', "listening-device"),
    ('e', "psql-userdb"),
    ('E', "relay-ip"),
    ('f', "fingerprint"),
    ('i', "relay-device"),
    ('J', "mongo-userdb"),
    ('K', "keep-address-family"),
    ('l', "log-file"),
    ('L', "listening-ip"),
    ('m', "relay-threads"),
    ('M', "mysql-userdb"),
    ('n', "no-config-file"),
    ('N', "redis-userdb"),
    ('o', "daemon"),
    ('O', "redis-statsdb"),
    ('p', "listening-port"),
    ('q', "user-quota"),
    ('Q', "total-quota"),
    ('r', "realm"),
    ('s', "max-bps"),
    ('S', "stun-only"),
    ('u', "user"),
    ('v', "verbose"),
    ('V', "Verbose"),
    ('X', "external-ip"),
    ('z', "no-auth"),
];

/// The translated options that do not require a value.
const SWITCHES: &str = "allow-loopback-peers multiplex-peer no-dtls no-tcp no-tls no-udp no-udp-relay \
    prometheus stun-only use-auth-secret";

/// The options that require a value, apart from those in [`FREE_TEXT`].
const WITH_VALUE: &str = "acme-redirect allocation-default-address-family allowed-peer-ip \
    alt-listening-port alt-tls-listening-port alternate-server aux-server bps-capacity CA-file cert \
    cipher-list cli-ip cli-max-output-sessions cli-port config-file cpus db denied-peer-ip dh-file \
    ec-curve-name external-ip listening-device listening-ip listening-port log-file log-min-level \
    max-allocate-timeout max-bps max-port min-port multiplex-peer-port ne new-log-timestamp-format \
    pidfile pkey proc-group proc-user prometheus-address prometheus-path prometheus-port realm \
    relay-device relay-ip relay-threads rest-api-separator secret-key-file server-name sock-buf-size \
    syslog-facility tcp-proxy-port tls-alternate-server tls-listening-port total-quota user-quota \
    userdb web-admin-ip web-admin-port";

/// The options whose value can be any text, such as a password.
const FREE_TEXT: &str = "cli-password mongo-userdb mysql-userdb pkey-pwd psql-userdb redis-statsdb \
    redis-userdb sql-userdb stateless-nonce-secret static-auth-secret user";

pub(super) fn long_name(flag: char) -> Option<&'static str> {
    SHORT_FLAGS.iter().find(|(letter, _)| *letter == flag).map(|(_, name)| *name)
}

pub(super) fn is_known(name: &str) -> bool {
    lists(SWITCHES, name) || takes_value(name) || unsupported::names().any(|listed| listed == name)
}

/// Completes an abbreviated long flag if only one option starts with it, as coturn does.
pub(super) fn complete(name: &str) -> &str {
    let translated = [SWITCHES, WITH_VALUE, FREE_TEXT].into_iter().flat_map(|list| list.split(' '));
    let names: BTreeSet<_> =
        translated.chain(unsupported::names()).filter(|full| full.starts_with(name)).collect();

    names.first().filter(|_| names.len() == 1).copied().unwrap_or(name)
}

pub(super) fn takes_value(name: &str) -> bool {
    lists(WITH_VALUE, name) || is_free_text(name)
}

pub(super) fn is_free_text(name: &str) -> bool {
    lists(FREE_TEXT, name)
}

fn lists(list: &str, name: &str) -> bool {
    list.split(' ').any(|listed| listed == name)
}
