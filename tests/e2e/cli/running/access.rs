//! The operator's commands for rules, owners and tags, issuers, lock-outs, scoped tokens and the relay's limits.

use meetpoint_lab::Process;
use meetpoint_proto::NodeId;
use meetpoint_test_support::passes;
use serde_json::Value;

use super::node::node;
use super::server::{STEP_TIMEOUT, Server, meetpoint};
use crate::cli::scratch::Scratch;

const KEY: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA0WLqf0R5dt7evEVfEJ4ANWq91wlL0TbxltV9TrJYi/0=\n-----END PUBLIC KEY-----\n";
const RULES: &str = r#"{"rules": [
    {"name": "backups", "from": ["owner:ann"], "to": ["tag:db"], "allow": ["connect"]}]}"#;

struct Operator {
    server: Server,
    dir: Scratch,
}

impl Operator {
    fn new() -> Self {
        let dir = Scratch::new();
        Self { server: Server::start(&dir.path().join("data"), 0), dir }
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.dir.path().join(file), text).expect("a file");
    }

    fn output(&self, line: &str) -> std::process::Output {
        let mut command = meetpoint();
        command.args(line.split(' ')).current_dir(self.dir.path());
        command.env("MEETPOINT_SERVER", format!("http://{}", self.server.http));
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", "data/admin-token").output().expect("it runs")
    }

    /// Returns the standard error of a command that must succeed.
    fn warnings(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Checks a command's exit code and a part of its output. Returns the output, with single
    /// spaces.
    #[track_caller]
    fn run(&self, line: &str, code: i32, part: &str) -> String {
        let output = self.output(line);
        let text = String::from_utf8_lossy(if code == 0 { &output.stdout } else { &output.stderr });
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.status.code() == Some(code) && text.contains(part), "{line}: {output:?}");
        text
    }
}

#[test]
fn a_mistake_in_the_rules_is_named_with_its_place() {
    let admin = Operator::new();
    for (right, wrong, place) in [("tag:db", "group:db", "rules[0].to[0]"), ("allow", "alow", "line 2")] {
        admin.write("rules.json", &RULES.replace(right, wrong));
        admin.run("rules check rules.json", 1, place);
        admin.run("rules set rules.json", 1, place);
    }
    admin.write("rules.json", RULES);
    admin.run("rules check rules.json --admin-token-file missing", 0, "is valid");
    admin.run("rules show", 1, "no_rules");
}

#[test]
fn explain_names_the_rule_for_an_owner_and_a_tag() {
    let admin = Operator::new();
    let _nodes = ["alice", "bob"].map(|name| node(&admin.server, name, &["--echo"]));
    assert!(!admin.run("nodes", 0, "alice").contains("OWNER"));
    admin.run("nodes set alice --owner ann", 0, "owner ann, tags -");
    admin.run("nodes set bob --tag db,eu", 0, "owner -, tags db,eu");
    admin.run("nodes set bob --owner ben", 0, "owner ben, tags db,eu");
    admin.run("nodes", 0, "ben db,eu");
    admin.run("nodes bob", 0, "owner ben tags db,eu");
    admin.write("rules.json", RULES);
    admin.run("rules set rules.json", 0, "(1 rule,");
    admin.write("shown.json", &admin.run("rules show", 0, "backups"));
    admin.run("rules set shown.json", 0, "(1 rule,");
    admin.run(
        "explain alice bob",
        0,
        "rules[0] (backups) allows alice to reach bob: connect No rule allows bob to reach alice.",
    );
    admin.run("explain alice bob --json", 0, "access_b_to_a");
    admin.run("nodes set bob --clear", 0, "owner -, tags -");
    admin.run("explain alice bob", 0, "No rule allows alice to reach bob.");
    admin.run("rules remove", 0, "removed");
    assert!(!admin.run("explain alice bob", 0, "alice").contains("No rule"));
}

#[test]
fn comments_in_rules_are_preserved_and_do_not_shift_errors() {
    let admin = Operator::new();
    let text = format!("/* Who may\n reach whom */\n{} // end", RULES.replace("}]}", "},]}"));
    admin.write("rules.json", &text);
    admin.run("rules check rules.json", 0, "is valid");
    admin.run("rules set rules.json", 0, "(1 rule,");
    admin.run("rules show", 0, "},]} // end");
    assert!(serde_json::from_str::<Value>(&admin.run("rules show --json", 0, "backups")).is_ok());

    let wrong = text.replace("allow", "alow");
    let (_, problem) =
        admin.server.caller().call("PUT", "/v1/clusters/default/rules", &wrong).expect("a response");
    assert!(problem.to_string().contains("line 4"), "{problem}");
    admin.write("rules.json", &wrong);
    admin.run("rules check rules.json", 1, "line 4");

    admin.write("rules.json", RULES);
    admin.run("rules set rules.json", 0, "(1 rule,");
    assert!(!admin.run("rules show", 0, "backups").contains("//"));
}

#[test]
fn nodes_are_selected_by_a_shared_group_and_listed_by_owner() {
    let admin = Operator::new();
    let _nodes = ["alice", "bob"].map(|name| node(&admin.server, name, &["--echo"]));
    admin.run(r"nodes set alice --owner a+b@idp --tag org:acme,CN=x\,O=y", 0, r"tags CN=x\,O=y,org:acme");
    admin.run("nodes set bob --owner ben --tag org:acme --tag /eng/küche", 0, "/eng/küche,org:acme");
    assert!(!admin.run("nodes --owner a+b@idp", 0, "alice").contains("bob"));
    assert_eq!(admin.run("nodes --owner be --json", 0, ""), "[]");

    admin.write("rules.json", r#"{"rules": [{"from": ["*"], "to": ["same-tag:org:"], "allow": ["*"]}]}"#);
    admin.run("rules set rules.json", 0, "(1 rule,");
    admin.run("explain alice bob", 0, "rules[0] allows alice to reach bob");
    admin.run("nodes set bob --tag org:other", 0, "org:other");
    admin.run("explain alice bob", 0, "No rule allows alice to reach bob.");

    admin.run("users lock ben", 0, "locked out");
    expect_event(&admin, &["--json", "--types", "node:leave"], r#""owner":"ben""#);
}

fn expect_event(admin: &Operator, args: &[&str], part: &'static str) {
    let mut command = admin.server.operate(&[&["events", "--follow", "--after", "0"], args].concat());
    let mut events = Process::spawn("events", &mut command).expect("it starts");
    events
        .expect_line(part, STEP_TIMEOUT, |line: &str| line.contains(part).then_some(()))
        .expect("the event");
}

#[test]
fn rooms_are_listed_and_their_members_removed() {
    let admin = Operator::new();
    let _nodes = ["alice", "bob"].map(|name| node(&admin.server, name, &["--room=-a/b?ü"]));
    expect_event(&admin, &[], r#"alice entered room "-a/b?ü""#);
    expect_event(&admin, &[], "bob entered room");
    admin.run("rooms", 0, "MEMBERS ROOM 2 -a/b?ü");
    admin.run("rooms show -a/b?ü", 0, "alice");

    admin.run("rooms remove -a/b?ü eve", 1, "has no node named eve");
    admin.run("rooms remove -a/b?ü alice --reason spam", 0, "removed alice from");
    admin.run("rooms close -a/b?ü", 0, "removed 1 member");
    admin.run("rooms show -a/b?ü", 0, "has no members");
    assert_eq!(admin.run("rooms list --json", 0, ""), "[]");
}

#[test]
fn join_tokens_and_invitations_take_an_owner_and_tags() {
    let admin = Operator::new();
    admin.run("tokens create --tag db", 0, "mpj1");
    admin.run("tokens list --json", 0, r#""tags":["db"]"#);
    invite(&admin, "ann");
    // These rules let no machine reach the node of `invite`.
    admin.write("rules.json", RULES);
    admin.run("rules set rules.json", 0, "(1 rule,");
    invite(&admin, "ben");
}

/// Invites a machine, and checks that its own token has the owner.
fn invite(admin: &Operator, owner: &str) {
    let url = format!("https://{}", admin.server.http);
    let mut command = admin.server.operate(&["invite", "--json", "--url", &url, "--owner", owner]);
    let mut process = Process::spawn("invite", &mut command).expect("it starts");
    let mut printed = |field: &'static str| {
        let of = |line: &str| serde_json::from_str::<Value>(line).ok()?[field].as_str().map(str::to_owned);
        process.expect_line(field, STEP_TIMEOUT, of).expect("a line")
    };
    let mut login = meetpoint();
    login.args(printed("command").split(' ').skip(1)).args(["--name", owner]);
    let output = login.env("XDG_CONFIG_HOME", admin.dir.path().join(owner)).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    let path = format!("/v1/clusters/default/join-tokens/{}", printed("token"));
    let (_, token) = admin.server.caller().call("GET", &path, "").expect("an answer");
    assert_eq!(token["owner"], owner);
}

#[test]
fn an_issuer_is_added_by_its_public_key_only() {
    let admin = Operator::new();
    for private in [KEY.replace("PUBLIC", "PRIVATE").as_str(), r#"{"keys": [{"d" : "AA"}]}"#] {
        admin.write("key", private);
        admin.run("issuers add app --key key", 2, "private key");
    }
    admin.write("key", KEY);
    admin.run("issuers add app --key key --issuer backend", 0, "meetpoint:default");
    admin.run("issuers list", 0, "app backend meetpoint:default EdDSA");
    admin.run("issuers remove app", 0, "removed issuer app");
    admin.run("issuers remove app", 1, "unknown_issuer");
}

#[test]
fn a_pass_is_checked_with_the_settings_of_its_issuer() {
    let admin = Operator::new();
    let issuer: Value = serde_json::from_str(&passes::issuer()).expect("JSON");
    admin.write("key", &issuer["jwks"].to_string());
    admin.write("pass", &passes::sign(NodeId::from_bytes([1; 32]), "ann", passes::HOUR));
    admin.run("passes check pass", 1, "`iss`");

    admin.run(
        "issuers add backend --key key --owner-prefix app: --tags-claim rooms --name-claim -",
        0,
        "added",
    );
    admin.run("issuers list", 0, "app: tags=rooms,name=-");
    admin.run("passes check pass", 0, "owner app:ann tags game-7");
    admin.run(&format!("passes check pass --node {}", NodeId::from_bytes([2; 32])), 1, "`node`");

    admin.run("rooms close other", 0, "other");
    assert!(!admin.run("passes check pass", 0, "accepted").contains("cannot enter"));
    admin.run("rooms close game-7", 0, "game-7");
    admin.run("passes check pass", 0, r#"cannot enter room "game-7": the room was closed"#);

    admin.run("users lock app:ann", 0, "locked out");
    admin.run("passes check pass", 1, "locked out");
}

#[test]
fn an_issuer_that_is_added_again_keeps_its_prefix_and_claims() {
    let admin = Operator::new();
    admin.write("key", KEY);
    admin.run("issuers add app --key key --owner-prefix g: --tags-claim - --audience web", 0, "added");
    admin.run("issuers add app --key key --audience web", 0, "kept --owner-prefix g: --tags-claim -");
    admin.run("issuers list", 0, "g: tags=-");

    let warnings = admin.warnings("issuers add app --key key --owner-prefix -");
    assert!(warnings.contains("lockouts") && warnings.contains("`audience` was omitted"), "{warnings}");
    admin.run("issuers list", 0, "EdDSA tags=-");
}

#[test]
fn a_custom_rooms_claim_causes_a_warning_until_its_syntax_is_chosen() {
    let admin = Operator::new();
    admin.write("key", KEY);
    assert!(admin.warnings("issuers add app --key key --rooms-claim groups").contains("--room-syntax"));
    assert!(!admin.warnings("issuers add app --key key --room-syntax plain").contains("--room-syntax"));

    admin.run("issuers add app --key key", 0, "kept --rooms-claim groups --room-syntax plain");
    admin.run("issuers list", 0, "room-syntax=plain");
}

#[test]
fn incomplete_user_names_cause_a_warning() {
    let admin = Operator::new();
    assert_eq!(admin.warnings("relay quotas set ann 1G"), "");
    admin.write("key", KEY);
    admin.run("issuers add app --key key --owner-prefix g:", 0, "added");

    for (line, likely) in [
        ("users lock ann", "g:ann"),
        ("users lock default/g:ann", "g:ann"),
        ("relay quotas set ann 1G", "default/g:ann"),
        ("relay revoke default/ann", "default/g:ann"),
    ] {
        assert!(admin.warnings(line).contains(&format!("did you mean {likely}?")), "{line}");
    }
    for line in ["users lock g:ann", "relay quotas set default/g:ann 1G", "relay quotas set * 1G"] {
        assert_eq!(admin.warnings(line), "", "{line}");
    }
}

#[test]
fn a_user_is_locked_out_and_let_in_again() {
    let admin = Operator::new();
    admin.run("users lock idp|a/b?c", 0, "locked out");
    admin.run("users list", 0, "idp|a/b?c");
    admin.run("users unlock idp|a/b?c", 0, "unlocked user");
    admin.run("users list --json", 0, "[]");
}

#[test]
fn a_scoped_token_works_within_its_scopes_until_it_is_revoked() {
    let admin = Operator::new();
    let token =
        admin.run("api-tokens create ci --scope read,invite --cluster default --expires-in 1d", 0, "mpk1");
    admin.write("token", &token);
    admin.run("api-tokens list", 0, "ci read,invite default 20");
    admin.run("tokens create --admin-token-file token", 0, "mpj1");
    admin.run("users lock ann --admin-token-file token", 1, "scope");
    admin.run("api-tokens revoke ci", 0, "revoked API token ci");
    admin.run("tokens create --admin-token-file token", 1, "rejected the token");
}

#[test]
fn the_relays_users_are_limited() {
    let admin = Operator::new();
    admin.run("relay quotas set default/ann 5G", 0, "5.0 GB");
    admin.run("relay quotas list", 0, "default/ann 5.0 GB");
    admin.run("relay quotas remove default/ann", 0, "removed");
    admin.run("relay quotas list --json", 0, "[]");
    admin.run("relay usage --period 2026-11", 0, "DAY USER");
    admin.run("relay revoke default/ann", 0, "revoked");
}

#[test]
fn origins_are_added_listed_and_removed() {
    let admin = Operator::new();
    admin.run("origins", 0, "no origins are allowed");
    admin.run("origins add https://example.org/app", 2, "use https://example.org");

    admin.run("origins add https://Example.org:443/", 0, "https://example.org registry");
    admin.run("origins add http://localhost:*", 0, "http://localhost:* registry https://example.org");
    admin.run("origins remove https://example.org", 0, "localhost");
    admin.run("origins remove https://example.org", 1, "not in the list");
    admin.run("origins list --json", 0, "allowed_origins");
}
