//! Tests `meetpoint config import`, and checks that the server accepts everything it prints.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::fails;
use meetpoint_test_support::port::free_ports;
use meetpoint_test_support::turn_client::{Client, TRANSPORT, Wire};
use meetpoint_turn::credentials::mint;
use meetpoint_turn::message::{ALLOCATE, BINDING, CREATE_PERMISSION, Class, Message, TransactionId};
use meetpoint_turn::{Secret, Writer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

use super::scratch::Scratch;

fn import_command(dir: &Scratch, text: impl AsRef<[u8]>) -> Command {
    let file = dir.path().join("turnserver.conf");
    fs::write(&file, text).expect("the file should be writable");

    let mut command = Command::new(meetpoint());
    command.args(["config", "import"]).arg(file);
    command
}

/// Writes `meetpoint.toml` to `dir`, validates it, and returns its text and the warnings.
fn import(dir: &Scratch, text: impl AsRef<[u8]>) -> [String; 2] {
    let output = import_command(dir, text).output().expect("the binary should run");
    assert!(output.status.success(), "{output:?}");

    let file = dir.path().join("meetpoint.toml");
    fs::write(&file, &output.stdout).expect("the file should be writable");

    // The code is 1 if the settings are valid, but this machine lacks their addresses.
    let checked =
        Command::new(meetpoint()).args(["config", "explain", "serve", "--config"]).arg(file).output();
    let checked = checked.expect("the binary should run");
    assert!(matches!(checked.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&checked.stderr));
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("the output should be UTF-8"))
}

/// Returns the imported settings without quotes, comments and whitespace.
fn settings(text: impl AsRef<[u8]>) -> String {
    let [toml, _] = import(&Scratch::new(), text);
    let settings: String = toml.lines().filter(|line| !line.starts_with('#')).collect();
    settings.replace([' ', '"'], "")
}

/// Both arguments are space-separated lists.
#[track_caller]
fn check(options: &str, expected: &str) {
    let settings = settings(options.replace(' ', "\n"));
    for setting in expected.split(' ') {
        assert!(settings.contains(setting), "{setting} is missing from {settings}");
    }
}

#[test]
fn addresses_and_limits_are_translated() {
    check("realm=old realm=new", "relay-realm=new relay-ip=auto stun=[[::]:3478]");
    check("external-ip=2a00::1 external-ip=20.0.0.1/10.0.0.5", "public=20.0.0.1 relay-ip=[10.0.0.5]");
    check("external-ip=192.168.1.2 stun-only", "external-ip=192.168.1.2 relay-ip=off");
    check(
        "listening-ip=10.0.0.5 listening-ip=20.0.0.1",
        "public=20.0.0.1 stun=[20.0.0.1:3478,10.0.0.5:3478]",
    );
    check("listening-ip=10.0.0.5 listening-ip=0.0.0.0", "stun=[0.0.0.0:3478] relay-ip=auto");
    check("listening-port=3479 no-tcp no-tls=yes", "stun-alt-port=3480 stun-tcp=off stun-tls=off");
    check(
        "listening-port=443 tls-listening-port=443 no-tls=0 cert=/cert.pem pkey=/key.pem",
        "stun-tcp=[[::]:3478] stun-tls=[[::]:443]",
    );
    check("listening-port=8080 prometheus", "http=[::]:8081 metrics=[::]:9641");
    check("min-port=60000 max-bps=64000", "relay-ports=60000-65535 relay-rate=128000");
    check("multiplex-peer relay-threads=4", "relay-shared-ports=3480-3487 stun-threads=4");
    check("cert=/tls/cert.pem pkey=/tls/key.pem", "tls-cert=/tls/cert.pem tls-key=/tls/key.pem");
}

#[test]
fn listener_restrictions_are_kept() {
    check("listening-ip=10.0.0.5", "http=10.0.0.5:8080 relay-no-http=true");
    check("no-tcp", "stun-tcp=off relay-no-http=true");
    check("no-tls", "stun-tls=off relay-no-http=true");
    check("no-udp", "relay-no-udp=true");
    check("realm=without-certificate", "stun-tls=off");

    for unknown in [
        "listening-ip=${IP}",
        "listening-ip=lan",
        "listening-device=eth1",
        "listening-device=eth1 listening-ip=0.0.0.0",
    ] {
        check(unknown, "stun=[127.0.0.1:3478] http=127.0.0.1:8080");
    }
    check("listening-device=eth1 listening-ip=10.0.0.5", "stun=[10.0.0.5:3478]");
}

#[test]
fn peer_rules_keep_their_meaning() {
    check("denied-peer-ip=20.0.0.1-20.0.0.4", "deny-peer=[20.0.0.1/32,20.0.0.2/31,20.0.0.4/32]");
    check(
        "denied-peer-ip=10.0.0.0-10.0.0.7 allowed-peer-ip=10.0.0.2",
        "allow-peer=[10.0.0.2/32] deny-peer=[10.0.0.0/31,10.0.0.3/32,10.0.0.4/30]",
    );
    check("denied-peer-ip=10.0.0.4/31 external-ip=20.0.0.1/10.0.0.5", "deny-peer=[10.0.0.4/32]");
    check("allowed-peer-ip=126.0.0.0-127.255.255.255", "allow-peer=[126.0.0.0/8]");
    check("denied-peer-ip=::ffff:0.0.0.0-::ffff:255.255.255.255 denied-peer-ip=::1", "deny-peer=[::1/128]");
    check("denied-peer-ip=0.0.0.0", "deny-peer=[0.0.0.0/0,::/0]");
}

#[test]
fn formatting_does_not_change_the_result() {
    let expected = settings("static-auth-secret=0123456789#abcdef==\nuser-quota=12\nno-tcp");
    assert!(expected.contains("relay-secret=[0123456789#abcdef==]"), "{expected}");

    for text in [
        &b"\xEF\xBB\xBFstatic-auth-secret = \"0123456789#abcdef==\"\r\n\r\n\tuser-quota 12 \r\nno-tcp=1\r\n"
            [..],
        b"# f\xFCr\nstatic-auth-secret='0123456789#abcdef==' # it's new\n--user-quota=12 # calls\nno-tcp # x",
    ] {
        assert_eq!(settings(text), expected);
    }
}

#[test]
fn untranslated_lines_are_listed_without_passwords() {
    let lines = [
        ("user=alice:hunter2hunter2", "relay users set alice"),
        ("psql-userdb=\"host=db password=hunter2\"", "databases are not imported"),
        ("static-auth-secret:hunter2", "unknown option"),
        ("static-auth-secret=${SHARED_TURN_SECRET}", "placeholder"),
        ("static-auth-secret=", "is empty"),
        ("no-auth", "requires credentials"),
        ("total-quota=0", "cannot be disabled"),
        ("listening-port=70000", "70000"),
        ("denied-peer-ip=10.0.0.9-10.0.0.1", "ascending"),
        ("cert=/tls/cert.pem", "both be set"),
    ];
    let [toml, warnings] = import(&Scratch::new(), lines.map(|(line, _)| line).join("\n"));

    for (number, (_, reason)) in (1..).zip(lines) {
        let label = format!("line {number} (");
        assert!(toml.contains(&label), "{label} is missing from {toml}");
        assert!(warnings.lines().any(|line| line.contains(&label) && line.contains(reason)), "{warnings}");
    }
    assert!(!toml.contains("hunter2") && !warnings.contains("hunter2"), "{toml}");
}

#[test]
fn unusable_files_are_rejected() {
    let dir = Scratch::new();
    fails(&mut import_command(&dir, "TURNSERVER_ENABLED=1"), "no coturn options");

    let rules: Vec<String> = (1..300).map(|number| format!("denied-peer-ip=2a00:{number}::1")).collect();
    fails(&mut import_command(&dir, rules.join("\n")), "use fewer");
}

#[tokio::test]
async fn the_imported_server_relays_with_the_same_secrets_and_rules() {
    const SECRETS: [&str; 2] = ["first-application-secret", r#"second,"application"\secret"#];
    let dir = Scratch::new();
    let port = free_ports(2);
    let [first, second] = SECRETS;
    let text = format!(
        "listening-ip=127.0.0.1\nlistening-port={port}\nno-tls\nrealm=turn.example.org\n\
         static-auth-secret={first}\nstatic-auth-secret={second}\nuser-quota=1\n\
         allow-loopback-peers\ndenied-peer-ip=127.0.0.0-127.255.255.255\nallowed-peer-ip=127.0.0.2"
    );
    import(&dir, text);

    let mut command = Command::new(meetpoint());
    command.current_dir(dir.path());
    let flags = ["--config", "meetpoint.toml", "--http", "127.0.0.1:0"];
    let _server = Server::start(command, &dir.path().join("data"), &flags);
    let relay = SocketAddr::from(([127, 0, 0, 1], port));
    let peer = UdpSocket::bind("127.0.0.2:0").await.expect("loopback should be available");
    let now_unix_s = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock should be set").as_secs();

    for (secret, user) in SECRETS.into_iter().zip(["@anna:example.org", "bob"]) {
        let secret = Secret::new(secret.as_bytes()).expect("the secret should be valid");
        let (username, password) = mint(&secret, user, now_unix_s + 3600);
        let mut client = Client::with(relay, &username, &password).await;
        let relayed = client.allocate().await;

        assert_eq!(client.code(CREATE_PERMISSION, &[], "127.0.0.3:9".parse().ok()).await, Some(403));
        assert_eq!(client.code(CREATE_PERMISSION, &[], peer.local_addr().ok()).await, None);
        peer.send_to(b"hello", relayed).await.expect("the datagram should be sent");
        assert_eq!(client.data().await, b"hello");

        let mut over_quota = Client::with(relay, &username, &password).await;
        assert_eq!(over_quota.code(ALLOCATE, &[TRANSPORT], None).await, Some(486));
    }
}

#[tokio::test]
async fn the_imported_server_only_serves_turn_where_coturn_did() {
    let dir = Scratch::new();
    let port = free_ports(2);
    import(&dir, format!("listening-ip=127.0.0.1\nlistening-port={port}\nno-tls\nno-udp"));

    let mut command = Command::new(meetpoint());
    command.current_dir(dir.path());
    let flags = ["--config", "meetpoint.toml", "--http", "127.0.0.1:0"];
    let server = Server::start(command, &dir.path().join("data"), &flags);
    let relay = SocketAddr::from(([127, 0, 0, 1], port));
    let request = |method| Writer::new(Class::Request, method, TransactionId([1; 12])).finish();

    let tcp = TcpStream::connect(relay).await.expect("the TURN port should be open");
    Client::over(Wire::stream(tcp), &server.data, "anna").await.allocate().await;
    assert_eq!(server.operate_here("GET", "/readyz", "").0, 200);

    // Responses arrive in order, so the first request was dropped.
    let mut udp = Wire::udp(relay);
    udp.send(&request(ALLOCATE)).await;
    udp.send(&request(BINDING)).await;
    assert_eq!(Message::parse(&udp.receive().await).expect("the response should be STUN").method(), BINDING);

    let mut http = TcpStream::connect(server.http).await.expect("the HTTP port should be open");
    http.write_all(&request(ALLOCATE)).await.expect("the request should be sent");
    assert!(http.read_u8().await.is_err());

    let (_, problem) = server.ask_here("", "POST", "/v1/control/relay/open", "");
    assert!(problem.to_string().contains("--relay-no-http"), "{problem}");

    let (_, credentials) = server.operate_here("POST", "/v1/relay/credentials", r#"{"user":"anna"}"#);
    let offered = credentials.to_string();
    assert!(offered.contains("transport=tcp") && !offered.contains("transport=udp"), "{offered}");
}

#[test]
fn a_command_line_has_the_same_meaning_as_a_file() {
    const SECRET: &str = "0123456789abcdef";
    let expected = settings(format!(
        "listening-ip=10.0.0.5\nno-udp\nuser-quota=12\ndenied-peer-ip=20.5.0.0-20.5.0.255\nstatic-auth-secret={SECRET}"
    ));

    for command in [
        "--listening-i 10.0.0.5 --no-udp -q12 --denied-peer=RANGE --static-auth-secret SECRET",
        "-naL10.0.0.5 \\\n--no-udp \\\r\n--user-quota 12\\\n--denied-peer-ip 'RANGE'\n--static-auth-secret=SECRET \\",
        "anna@host:~$ sudo /usr/bin/turnserver -L 10.0.0.5 --no-cli --no-udp -q 12 --denied-peer-ip=RANGE --static-auth-secret=\"SECRET\" # prod",
        "docker run -d --name turn -p 3478:3478 -e A=b --network=host \\\n coturn/coturn:4 -n -L 10.0.0.5 --no-udp \\\n -q 12 --denied-peer-ip=RANGE --static-auth-secret=SECRET",
        "command:\n  - -L\n  - 10.0.0.5\n  - \"--no-udp\"\n  - --user-quota=12\n  - '--denied-peer-ip=RANGE'\n  - --static-auth-secret=SECRET",
        "CMD [\"-L\", \"10.0.0.5\", \"--no-udp\",\"-q\", \"12\", \"--denied-peer-ip=RANGE\", \"--static-auth-secret=SECRET\"]",
        "ExecStart=/usr/bin/turnserver -L 10.0.0.5 --no-udp\nuser-quota=12\ndenied-peer-ip=RANGE \\\nstatic-auth-secret=SECRET",
    ] {
        let text = command.replace("RANGE", "20.5.0.0-20.5.0.255").replace("SECRET", SECRET);
        assert_eq!(settings(&text), expected, "{text}");
    }
}

#[test]
fn flags_override_the_file_wherever_they_are() {
    let flags = "turnserver -q 2 --allow-loopback-peers=0";
    let file = "user-quota=500\nallow-loopback-peers";

    for text in [format!("{flags}\n{file}"), format!("{file}\n{flags}")] {
        assert_eq!(settings(text), settings("user-quota=2"));
    }
}

#[test]
fn a_list_item_is_one_argument() {
    let [toml, _] = import(&Scratch::new(), "command:\n  - --static-auth-secret=correct horse battery # x");
    assert!(toml.contains(r#"["correct horse battery"]"#), "{toml}");
}

#[test]
fn text_that_coturn_may_have_read_differently_is_reported() {
    for (command, warning) in [
        ("turnserver -c /etc/turnserver.conf", "its rules are missing"),
        ("docker run -p 127.0.0.1:3478:3478 coturn/coturn -n", "only exposed the published"),
        ("docker run -v ./t.conf:/etc/coturn/turnserver.conf coturn/coturn -n", "add its lines"),
        ("--static-auth-secret=hunter$suffix", "shell variable"),
        ("-n --external-ip=$(curl -4 example.org)", "shell variable"),
        ("- '--static-auth-secret=hunter$$1'", "YAML escape"),
        ("- '--static-auth-secret=hunter''s'", "YAML escape"),
        ("allowed-peer-ip=10.0.0.5 # janus", "or ignored the line"),
        ("allowed-peer-ip='10.0.0.5'", "or ignored the line"),
        ("allowed-peer-ip=10.0.0.5 \\", "or ignored the line"),
        ("allowed-peer-ip=10.0.0.5 - 10.0.0.9", "now takes effect"),
        ("--no-cli hunter2hunter2hunter2", "unknown option"),
        ("-n --static-auth-secrte hunter", "unknown option"),
    ] {
        let [toml, warnings] = import(&Scratch::new(), command);
        assert!(warnings.contains(warning), "{command}: {warnings}");
        assert!(!toml.contains("hunter"), "{toml}");
    }
}

#[test]
fn a_line_that_cannot_be_split_stops_the_import() {
    for (line, reason) in [
        ("no-tcp no-udp", "no-udp"),
        ("no-cli --user-quota=12", "user-quota"),
        ("fingerprint denied-peer-ip=20.5.0.1", "denied-peer-ip"),
        ("listening-port=3478 -L 10.0.0.5", "listening-ip"),
        ("static-auth-secret=0123456789abcdef --no-udp", "no-udp"),
        ("--realm='a --no-udp", "quote"),
        ("- --realm=x --allow-loopback-peers", "allow-loopback-peers"),
        ("docker run --entrypoint sh coturn -c \"turnserver --no-udp\"", "no-udp"),
        ("turnserver -n", "ignores configuration files"),
        ("turnserver --no-cli; echo --allow-loopback-peers", "second command"),
    ] {
        let dir = Scratch::new();
        let output =
            import_command(&dir, format!("realm=a\n{line}")).output().expect("the binary should run");

        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && output.stdout.is_empty(), "{line}");
        assert!(error.contains("line 2") && error.contains(reason), "{line}: {error}");
    }
}
