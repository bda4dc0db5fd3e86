//! Each flag of `serve` and `node`, with an invalid value: one line names the flag, the value and the allowed values. The flags are those
//! that `config explain` lists; one without a row fails.

use std::collections::BTreeMap;
use std::process::{Command, Output};

use serde_json::Value;

/// A flag, an invalid value, and a part of the error message that says what is allowed.
type Row = (&'static str, &'static str, &'static str);

/// The error message of a flag without a value.
const SWITCH: &str = "no more were expected";
const NUMBER: &str = "a whole number from 1 to";
const BYTES: &str = "k, M or G suffix, such as";
const DURATION: &str = "such as 500ms";
const QUOTA: &str = "for example 600/60s";
const CIDR: &str = "10.0.0.0/8";

const PLAIN_SMTP: &str = "--notify-smtp=smtp+insecure://localhost";

const SERVE: &[Row] = &[
    ("--acme", "perhaps", "true, false"),
    ("--acme-directory", "http://ca.example", "https:// URL"),
    ("--acme-domain", "*.example.org", "wildcard names are not supported"),
    ("--acme-eab-id", "two words", "visible ASCII characters"),
    ("--acme-eab-key-file", "/nonexistent/file", "No such file"),
    ("--acme-http", "80", "IP:PORT or `off`"),
    ("--turns-port", "0", "1 to 65535, or `off`"),
    ("--admin-token", "short", "16 to 256 visible ASCII characters"),
    ("--admin-token-file", "/nonexistent/file", "No such file"),
    ("--admit-relayed", "perhaps", "true, false"),
    ("--announce", "smoke", "mdns, multicast"),
    ("--announce-group", "10.0.0.1:1", "multicast"),
    ("--announce-interval", "soon", DURATION),
    ("--announce-name", "no name", "letters, digits"),
    ("--audit-retention", "1y", "for example 365d"),
    ("--cluster-network-type", "OPEN", "PRIVATE|PUBLIC|DYNAMIC"),
    ("--config", "/nonexistent/file", "No such file"),
    ("--data", "/dev/null/data", "Not a directory"),
    ("--dev", "maybe", SWITCH),
    ("--drain-timeout", "forever", "from 0s to 24h"),
    ("--edge", "maybe", SWITCH),
    ("--election-timeout", "1ms", "from 50ms to 10s"),
    ("--external-ip", "two words", "expected an IP address"),
    ("--foreign-cluster", "nameless", "expected NAME=PUBLICKEY"),
    ("--http", "8080", "expected IP:PORT"),
    ("--join", "nowhere", "expected HOST:PORT"),
    ("--join-token", "tiny", "characters"),
    ("--limit-connections", "0", NUMBER),
    ("--limit-introductions", "many", QUOTA),
    ("--limit-introductions-block", "never", "N/TIME|off"),
    ("--limit-join-failures", "1/0s", "from 1s to 24h"),
    ("--limit-join-failures-block", "1", "N/TIME|off"),
    ("--limit-joins", "-1x", NUMBER),
    ("--limit-rest", "0/1s", "a whole number from 1"),
    ("--limit-rest-block", "x/y", "a whole number from 1"),
    ("--log-format", "xml", "text, json"),
    ("--log-level", "loud", "off, error, warn"),
    ("--logs-quota", "plenty", BYTES),
    ("--metrics", "9100", "expected IP:PORT"),
    ("--node-network-type", "DYNAMIC", "PRIVATE|PUBLIC"),
    ("--max-nodes", "0", NUMBER),
    ("--region", "a!", "only ASCII letters"),
    ("--nodes-per-source", "0", NUMBER),
    ("--notify-ca", "/dev/null", "no PEM certificates"),
    ("--notify-command", "/nonexistent/file", "no such file"),
    ("--notify-disk-below", "5%", "500M or 2G"),
    ("--notify-email", "nobody", "expected an email address"),
    ("--notify-email-from", "nobody", "expected an email address"),
    ("--notify-ignore", "two words", "letters"),
    ("--notify-kinds", "weather", "offline, online"),
    ("--notify-matrix", "nowhere", "https://"),
    ("--notify-matrix-room", "#ops:example.org", "not an alias"),
    ("--notify-matrix-token", "two words", "only the token"),
    ("--notify-ntfy", "http://ada:hunter2@localhost", "missing a topic"),
    ("--notify-ntfy-token", "two words", "only the token"),
    ("--notify-offline-after", "soon", "from 1s to 24h"),
    ("--notify-slack", "nowhere", "https://"),
    ("--notify-smtp", "localhost:587", "expected smtp://HOST"),
    ("--notify-smtp-password", "hunter2", "unencrypted"),
    ("--notify-smtp-user", "ada", "unencrypted"),
    ("--notify-webhook", "nowhere", "https://"),
    ("--notify-webhook-secret", "hunter2", "24 to 64 base64-encoded bytes"),
    ("--open-join", "maybe", SWITCH),
    ("--binaries", "/dev/null", "expected a directory"),
    ("--public", "https://example.org", "a host name, an IP address or `auto`"),
    ("--public-cert", "/nonexistent/cert", "No such file"),
    ("--public-domain", "https://example.org", "without a scheme"),
    ("--public-http", "80", "IP:PORT"),
    ("--public-https", "443", "expected IP:PORT"),
    ("--public-cert-key", "/nonexistent/key", "No such file"),
    ("--public-ports", "1000-2000", "at most 256 ports"),
    ("--public-proxy", "nginx", "proxy-protocol"),
    ("--public-requests-per-source", "0", NUMBER),
    ("--raft-addr", "10.0.0.1", "expected IP:PORT"),
    ("--raft-advertise", "nowhere", "expected HOST:PORT"),
    ("--register-with", "a@b:1", "expected HOST:PORT"),
    ("--relay-allocations", "0", NUMBER),
    ("--relay-allocations-per-source", "1.5", NUMBER),
    ("--relay-allocations-per-user", "x", NUMBER),
    ("--relay-allow-peer", "10.0.0.0/40", "the maximum is 32 for IPv4"),
    ("--relay-credential-grace", "1d", "168h"),
    ("--relay-deny-peer", "everybody", CIDR),
    ("--relay-ip", "localhost", "expected an IP address"),
    ("--relay-peers", "70000", NUMBER),
    ("--relay-ports", "9-1", "MIN <= MAX"),
    ("--relay-rate", "fast", BYTES),
    ("--relay-rate-per-source", "0", BYTES),
    ("--relay-rate-per-user", "-5", BYTES),
    ("--relay-rate-total", "1Q", BYTES),
    ("--relay-username-anonymity", "x", SWITCH),
    ("--relay-realm", "münchen", "printable ASCII"),
    ("--relay-secret", "--open-join", "expected a secret"),
    ("--relay-secret-file", "/nonexistent/file", "No such file"),
    ("--relay-shared-ports", "1000-9000", "1 to 256 ports"),
    ("--relay-kernel", "x", SWITCH),
    ("--relay-no-http", "x", SWITCH),
    ("--relay-no-udp", "x", SWITCH),
    ("--secret-file", "/nonexistent/file", "No such file"),
    ("--seed", "192.168.1.10:4369", "NAME@HOST:PORT"),
    ("--seed-token", "tiny", "characters"),
    ("--stun", "x", "expected IP:PORT"),
    ("--stun-alt-port", "70000", "from 0 to 65535"),
    ("--stun-budget", "0", NUMBER),
    ("--stun-tcp", "on", "off"),
    ("--stun-threads", "65", "from 1 to 64"),
    ("--stun-tls", "1.2.3.4", "off"),
    ("--tls-cert", "/nonexistent/cert", "No such file"),
    ("--tls-key", "/nonexistent/key", "No such file"),
    ("--allow-origin", "example.org", "must start with https://"),
    ("--trusted-proxy", "proxy", CIDR),
    ("--admin-network", "office", CIDR),
    ("--private-network", "office", CIDR),
    ("--unsolicited-after", "forever", "from 1s to 24h"),
    ("--viewer-token-file", "/nonexistent/file", "No such file"),
];

const LONG_ROOM: &str = match str::from_utf8(&[b'x'; 256]) {
    Ok(name) => name,
    Err(_) => unreachable!(),
};

const NODE: &[Row] = &[
    ("--capability", "can fly", "letters, digits"),
    ("--cluster", "a b", "letters, digits"),
    ("--cluster-network-type", "OPEN", "PRIVATE|PUBLIC|DYNAMIC"),
    ("--cluster-secret-file", "/nonexistent/file", "No such file"),
    ("--connect", "a b", "a peer name or ID"),
    ("--datacenter", "a b", "letters, digits"),
    ("--discover", "smoke", "expected mdns, multicast"),
    ("--discover-timeout", "soon", DURATION),
    ("--echo", "x", SWITCH),
    ("--fingerprint", "abc", "52 lowercase base32 characters"),
    ("--give-up-after", "0", "between 1ms and 365d"),
    ("--insecure-http", "x", SWITCH),
    ("--join-token", "mpj1xx", "token"),
    ("--json", "x", SWITCH),
    ("--max-peers", "0", "1..=4294967295"),
    ("--key", "/nonexistent/dir/key", "No such file"),
    ("--log-format", "xml", "text, json"),
    ("--log-level", "loud", "off, error, warn"),
    ("--membership-file", "/dev/null/x", "Not a directory"),
    ("--meta", "colour", "expected KEY=VALUE"),
    ("--name", "a b", "letters, digits"),
    ("--node-addr", "here", "expected IP:PORT"),
    ("--node-network-type", "OPEN", "PRIVATE|PUBLIC"),
    ("--pass-command", "exit 7", "the command failed"),
    ("--pass-file", "/nonexistent/file", "No such file"),
    ("--pass-timeout", "soon", DURATION),
    ("--room", LONG_ROOM, "1 to 255 bytes"),
    ("--ping-interval", "1y", DURATION),
    ("--no-port-mapping", "x", SWITCH),
    ("--dormant", "x", SWITCH),
    ("--relay-only", "x", SWITCH),
    ("--port", "70000", "65535"),
    ("--port-lease", "1s", "between 4s and 24h"),
    ("--rack", "a b", "letters, digits"),
    ("--server", "ftp://x", "http"),
    ("--retry-base", "40s", "must not be greater than --retry-max"),
    ("--retry-max", "never", DURATION),
    ("--seed", "192.168.1.10:4369", "NAME@HOST:PORT"),
    ("--seeds-of", "-", "DNS name"),
    ("--settle", "x", SWITCH),
    ("--post-quantum", "x", "`prefer`, `require` or `off`"),
    ("--trust-issuer", "/nonexistent/file", "No such file"),
    ("--trust-peer", "x", "expected NAME=ID"),
];

/// Flags that require another one.
const COMPANIONS: &[(&str, &[&str])] = &[
    ("--edge", &["--join=127.0.0.1:1", "--raft-addr=127.0.0.1:0", "--secret-file=/dev/null"]),
    ("--notify-email", &["--notify-smtp=smtp://localhost"]),
    ("--notify-email-from", &["--notify-smtp=smtp://localhost", "--notify-email=a@localhost"]),
    ("--notify-matrix", &["--notify-matrix-room=!a", "--notify-matrix-token=a"]),
    ("--notify-matrix-room", &["--notify-matrix=http://localhost", "--notify-matrix-token=a"]),
    ("--notify-matrix-token", &["--notify-matrix=http://localhost", "--notify-matrix-room=!a"]),
    ("--notify-ntfy-token", &["--notify-ntfy=http://localhost/a"]),
    ("--notify-smtp", &["--notify-email=a@localhost"]),
    ("--notify-smtp-password", &[PLAIN_SMTP, "--notify-email=a@localhost", "--notify-smtp-user=a"]),
    ("--notify-smtp-user", &[PLAIN_SMTP, "--notify-email=a@localhost", "--notify-smtp-password=a"]),
    ("--notify-webhook-secret", &["--notify-webhook=http://localhost"]),
    (
        "--public-cert",
        &["--public-cert-key=/nonexistent/key", "--public-https=127.0.0.1:0", "--public-http=off"],
    ),
    ("--public-cert-key", &["--public-cert=/dev/null", "--public-https=127.0.0.1:0", "--public-http=off"]),
    ("--acme-eab-id", &["--acme-eab-key-file=/nonexistent/file"]),
    ("--acme-eab-key-file", &["--acme-eab-id=customer"]),
    ("--register-with", &["--seed-token=mpj1"]),
    ("--secret-file", &["--raft-addr=127.0.0.1:0"]),
    ("--seed-token", &["--register-with=home.example:8080"]),
    ("--tls-cert", &["--tls-key=/nonexistent/key"]),
    // With a missing certificate, the message is about the certificate.
    ("--tls-key", &["--tls-cert=/dev/null"]),
    ("--membership-file", &["--key=/nonexistent/dir/key"]),
    ("--settle", &["--connect=bob"]),
];

/// Flags whose values are not repeated in error messages.
const SECRETS: &[&str] = &[
    "--notify-matrix",
    "--notify-matrix-token",
    "--notify-ntfy",
    "--notify-ntfy-token",
    "--notify-slack",
    "--notify-smtp",
    "--notify-smtp-password",
    "--notify-webhook",
    "--notify-webhook-secret",
    "--admin-token",
    "--join-token",
    "--pass-command",
    "--relay-secret",
    "--seed-token",
];

fn meetpoint(args: &[String], variables: &[(String, String)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint"));
    command.args(args).env_clear();
    command.envs(variables.iter().map(|(name, value)| (name, value))).output().expect("it runs")
}

/// The other arguments of a row's command.
fn base(command: &str, flag: &str) -> Vec<String> {
    let all: &[&str] = match command {
        "serve" => {
            &["--http=127.0.0.1:0", "--stun=127.0.0.1:0", "--stun-alt-port=0", "--data=/nonexistent/data"]
        }
        _ => &["--name=a", "--server=http://127.0.0.1:1", "--give-up-after=1s"],
    };
    let others = all.iter().filter(|given| given.split('=').next() != Some(flag));
    let companions = COMPANIONS.iter().filter(|(of, _)| *of == flag).flat_map(|(_, companions)| *companions);
    std::iter::once(&command).chain(others).chain(companions).map(|word| (*word).to_owned()).collect()
}

/// The flags of a command, and their variables.
fn flags(command: &str) -> BTreeMap<String, Option<String>> {
    let mut args = vec!["config".to_owned(), "explain".to_owned(), "--json".to_owned()];
    args.extend(base(command, ""));
    args.retain(|arg| !arg.starts_with("--data"));
    let output = meetpoint(&args, &[]);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let told: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let settings = told.as_array().expect("a list").iter();
    settings.map(|setting| (text(&setting["flag"]).expect("a flag"), text(&setting["variable"]))).collect()
}

fn complaint((flag, value, allowed): Row, code: i32, output: &Output) -> Option<String> {
    let said = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = said.lines().collect();
    let [line] = lines[..] else { return Some(format!("{flag}: {} lines: {said}", lines.len())) };
    let names_value = SECRETS.contains(&flag) != line.contains(value) || value.is_empty();
    let is_well =
        output.status.code() == Some(code) && line.contains(flag) && names_value && line.contains(allowed);
    (!is_well).then(|| format!("{flag} {value:?}, {:?}, expected {allowed:?}: {line}", output.status.code()))
}

fn check(command: &str, rows: &[Row]) {
    let known = flags(command);
    let with_row: Vec<&str> = rows.iter().map(|(flag, ..)| *flag).collect();
    let (missing, gone): (Vec<_>, Vec<_>) = (
        known.keys().filter(|flag| !with_row.contains(&flag.as_str())).collect(),
        with_row.iter().filter(|flag| !known.contains_key(**flag)).collect(),
    );
    assert!(
        missing.is_empty() && gone.is_empty(),
        "flags without a row: {missing:?}; rows without a flag: {gone:?}"
    );
    let mut complaints = Vec::new();
    for &row in rows {
        let (flag, value, allowed) = row;
        // A file that the server needs may appear later, so a restart may help.
        let code = if command == "serve" && allowed.eq_ignore_ascii_case("no such file") { 1 } else { 2 };
        let mut args = base(command, flag);
        let by_variable = args.clone();
        args.push(format!("{flag}={value}"));
        complaints.extend(complaint(row, code, &meetpoint(&args, &[])));
        // The variable of a flag without a value accepts true and false.
        let Some(Some(variable)) = known.get(flag) else { continue };
        if !value.is_empty() {
            let allowed = if allowed == SWITCH { "expected true or false" } else { allowed };
            let output = meetpoint(&by_variable, &[(variable.clone(), value.to_owned())]);
            complaints.extend(
                complaint((flag, value, allowed), code, &output).map(|text| format!("{variable}: {text}")),
            );
        }
    }
    assert!(complaints.is_empty(), "{} of {command}:\n{}", complaints.len(), complaints.join("\n"));
}

#[test]
fn serve_error_names_flag_value_and_allowed_values() {
    check("serve", SERVE);
}

#[test]
fn node_error_names_flag_value_and_allowed_values() {
    check("node", NODE);
}

/// Errors of the command line itself.
#[test]
fn invalid_command_line_gives_a_one_line_error() {
    for (args, says) in [
        (&["serv"][..], "serve"),
        (&["serve", "--htp", "x"], "--http"),
        (&["node"], "--name"),
        (&["node", "--name"], "a value is required"),
        (&["serve", "extra"], "unexpected argument"),
        (&["backup"], "<FILE>"),
        (&["restore", "--verify", "--force", "x"], "--force"),
        (&["serve", "--http", "a\nb"], "--http"),
    ] {
        let args: Vec<String> = args.iter().map(|word| (*word).to_owned()).collect();
        let output = meetpoint(&args, &[]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), said.lines().count()), (Some(2), 1), "{args:?}: {said}");
        assert!(said.contains(says) && said.contains("--help"), "{args:?}: {said}");
    }
}

#[test]
fn config_explain_shows_the_origin_of_each_value() {
    let args = "config explain --json serve --http 127.0.0.1:9 --join-token hunter2hunter2hunter2";
    let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
    let variables = [("MEETPOINT_STUN_BUDGET", "7"), ("MEETPOINT_ADMIN_TOKEN", "hunter3hunter3hunter3")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let output = meetpoint(&args, &variables);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !said.contains("hunter"), "{said}");
    let told: Value = serde_json::from_str(&said).expect("JSON");
    for (flag, value, origin) in [
        ("--http", Some("127.0.0.1:9"), "flag"),
        ("--stun-budget", Some("7"), "environment"),
        ("--relay-peers", Some("128"), "default"),
        ("--external-ip", None, "-"),
        ("--join-token", Some("(hidden)"), "flag"),
        ("--admin-token", Some("(hidden)"), "environment"),
    ] {
        let setting = told.as_array().expect("a list").iter().find(|setting| setting["flag"] == flag);
        let setting = setting.unwrap_or_else(|| panic!("{flag}"));
        assert_eq!(
            (setting["values"][0].as_str(), setting["origin"].as_str()),
            (value, Some(origin)),
            "{flag}"
        );
    }
    // `config explain` refuses the same values as the command itself.
    let args = ["config", "explain", "serve", "--join-token", "x"].map(str::to_owned);
    let output = meetpoint(&args, &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--join-token"));
}
