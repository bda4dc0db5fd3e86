//! What an operator does with machines: inviting by REST, approving, renaming.

use super::*;

const API: &str = "/v1/clusters/default";

impl Cluster {
    /// Runs a command of the operator, and returns its exit code and all its output.
    fn operate(&self, args: &[&str]) -> (Option<i32>, String) {
        let mut command = Command::new(meetpoint());
        command.env("MEETPOINT_SERVER", format!("http://{}", self.server.http));
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", self.server.data.join("admin-token")).args(args);
        said(command)
    }

    /// A command of a machine that knows only what it has stored.
    fn bare(&self, machine: &str, args: &[&str]) -> Command {
        let mut command = self.command_at(machine, args);
        command.env_remove("MEETPOINT_RENDEZVOUS").env_remove("MEETPOINT_JOIN_TOKEN");
        command
    }

    fn audited(&self, action: &str) -> Vec<Value> {
        let (_, page) = self.server.operate_here("GET", &format!("/v1/audit?action={action}"), "");
        page["items"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|entry| entry["detail"]["name"].clone())
            .collect()
    }
}

fn said(command: Command) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } = run(command, b"");
    (status.code(), String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned())
}

#[track_caller]
fn expect((code, text): (Option<i32>, String), expected: i32, part: &str) {
    assert!(code == Some(expected) && text.contains(part), "{code:?}: {text}");
}

fn expect_line(process: &mut Process, part: &str) {
    let found = process.expect_line(part, STEP_TIMEOUT, |line| line.contains(part).then_some(()));
    found.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn an_invitation_by_rest_logs_in_one_machine() {
    let cluster = Cluster::start();
    let invite =
        |body: Value| cluster.server.operate_here("POST", &format!("{API}/invitations"), &body.to_string());
    let (status, problem) = invite(json!({ "url": "https://a;b" }));
    assert!(status == 422 && problem["detail"].to_string().contains("url:"), "{problem}");

    let (status, made) = invite(json!({ "url": cluster.server.url(), "offers": ["ssh=22"] }));
    assert_eq!(status, 201, "{made}");
    let install = made["install"]["line"].as_str().expect("a line");
    assert!(install.contains("--pinnedpubkey sha256//") && install.ends_with("--offer ssh=22"), "{install}");
    let rows = made["login"]["qr"].as_array().expect("rows");
    assert!(rows[0].as_str().is_some_and(|row| row.starts_with("11111110") && row.len() == rows.len()));

    let line: Vec<&str> = made["login"]["line"].as_str().expect("a line").split(' ').skip(1).collect();
    let login = |machine| said(cluster.bare(machine, &[&line[..], &["--name", machine]].concat()));
    expect(login("laptop"), 0, "logged in to cluster default as laptop");
    expect(login("second"), 3, "has no uses left");
    let path = format!("{API}/invitations/{}", made["invitation"]["id"].as_str().expect("an id"));
    let (_, used) = cluster.server.operate_here("GET", &path, "");
    assert_eq!((&used["state"], &used["machine"]), (&json!("used"), &json!("laptop")), "{used}");

    let join = || said(cluster.bare("laptop", &["offers", "nobody"]));
    expect(join(), 1, "no node named nobody");
    expect(cluster.operate(&["revocations", "add", "laptop"]), 0, "locked out");
    expect(join(), 3, "bad_token");
}

#[test]
fn machines_wait_for_approval_and_go_on_by_themselves() {
    let cluster = Cluster::start();
    let (_, token) = cluster.operate(&["tokens", "create", "--approval"]);
    let url = cluster.server.url();
    let [mut nas, mut laptop, mut stranger] = [
        ("nas", &["up", "--rendezvous", &url][..]),
        ("laptop", &["login", &url]),
        ("stranger", &["login", &url]),
    ]
    .map(|(name, args)| {
        let mut command = cluster.bare(name, &[args, &["--name", name]].concat());
        let process =
            Process::spawn(name, command.env("MEETPOINT_JOIN_TOKEN", token.trim())).expect("it starts");
        let says = format!("will continue once the operator runs `meetpoint nodes approve {name}`");
        process.expect_log(&says, STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
        process
    });
    let (_, list) = cluster.operate(&["nodes"]);
    assert!(list.matches("is waiting for approval").count() == 3 && !list.contains("rejected"), "{list}");
    let approved = cluster.operate(&["nodes", "approve", "NAS"]);
    expect(approved.clone(), 0, "approved nas");
    expect(approved, 0, "from 127.0.0.1");
    expect(cluster.operate(&["nodes", "approve", "laptop"]), 0, "approved laptop");
    expect(cluster.operate(&["nodes", "deny", "stranger"]), 0, "denied stranger");
    expect(cluster.operate(&["nodes", "approve", "stranger"]), 1, "no machine named stranger is waiting");

    assert_eq!(stranger.wait(STEP_TIMEOUT).expect("it ends").code(), Some(3));
    assert!(laptop.wait(STEP_TIMEOUT).expect("it ends").success());
    expect_line(&mut nas, "nas offers nothing");
    // The laptop's commands join with new keys, and need no further approval.
    expect(said(cluster.bare("laptop", &["offers", "nobody"])), 1, "no node named nobody");
    let mut again = cluster.bare("laptop", &["login", &url, "--join-token", token.trim()]);
    meetpoint_test_support::command::started(&mut again, "keeping the existing login");
    assert_eq!(cluster.audited("node.approve"), ["nas", "laptop"]);
    assert_eq!(cluster.audited("node.deny"), ["stranger"]);
    let (_, events) = cluster.operate(&["events", "--types", "node:approval"]);
    for sentence in ["nas is waiting for approval", "nas was approved", "stranger was denied"] {
        assert_eq!(events.matches(sentence).count(), 1, "{events}");
    }
}

#[test]
fn a_renamed_machine_keeps_its_connections_and_its_new_name() {
    let cluster = Cluster::start();
    let echo = serve(|stream| drop(std::io::copy(&mut &stream, &mut &stream)));
    let offers = format!("all={echo},before={echo},after={echo}");
    let _home =
        cluster.up("home", &["--offer", &offers, "--allow", "before=laptop", "--allow", "after=work"]);
    let mut laptop = cluster.up("laptop", &["--offer", &format!("echo={echo}")]);
    let works = |from, target| run(cluster.command_at(from, &["pipe", target]), b"x").stdout == b"x";
    assert!(works("laptop", "home:before") && works("home", "laptop:echo"));
    let (_forward, addr) = forward(cluster.command_at("laptop", &["forward", "home:all", "0"]), "home:all");
    let mut open = TcpStream::connect(addr).expect("it listens");
    open.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
    let mut round_trip = || open.write_all(b"x").and_then(|()| open.read_exact(&mut [0])).expect("an echo");
    round_trip();

    expect(cluster.operate(&["nodes", "rename", "laptop", "Home"]), 1, "name_taken");
    expect(cluster.operate(&["nodes", "rename", "laptop", "work"]), 0, "renamed laptop to work");
    laptop.expect_log("renamed this machine to work", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    round_trip();
    assert!(works("laptop", "home:after") && !works("laptop", "home:before"));
    assert!(works("home", "work:echo") && works("laptop", "work:echo") && !works("home", "laptop:echo"));
    assert_eq!(cluster.audited("node.rename"), ["work"]);

    let again = || cluster.command_at("laptop", &["up", "--name", "laptop"]);
    expect(said(again()), 3, "already running");
    laptop.terminate().expect("it ends");

    // The old and the new name select the same key.
    for name in ["work", "laptop", "Work"] {
        let mut command = cluster.command_at("laptop", &["up", "--name", name]);
        let mut up = Process::spawn("laptop", &mut command).expect("it starts");
        expect_line(&mut up, "work offers nothing");
        up.terminate().expect("it ends");
    }

    // A second rename does not lock out a service that was installed under the first new name.
    expect(cluster.operate(&["nodes", "rename", "work", "desk"]), 0, "renamed work to desk");
    for name in ["work", "work", "desk"] {
        let mut command = cluster.command_at("laptop", &["up", "--name", name]);
        let mut up = Process::spawn("laptop", &mut command).expect("it starts");
        expect_line(&mut up, "desk offers nothing");
        up.terminate().expect("it ends");
    }
}
