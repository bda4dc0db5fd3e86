use serde_json::{Value, json};

use super::*;

fn rules(document: Value) -> Result<Rules, DocumentError> {
    Rules::new(serde_json::from_value(document).unwrap())
}

fn node(name: &str, owner: Option<&str>, tags: &[&str]) -> Subject {
    Subject::new(
        name,
        Attributes::new(owner.map(Into::into), tags.iter().map(ToString::to_string).collect()).unwrap(),
    )
}

#[test]
fn each_selector_matches_only_its_nodes_and_only_in_one_direction() {
    let rules = rules(json!({"rules": [
        {"from": ["*"], "to": ["same-owner"], "allow": ["*"]},
        {"from": ["*"], "to": ["same-room"], "allow": ["connect"]},
        {"from": ["tag:ops", "owner:auth0|7"], "to": ["name:DB"], "allow": ["offer:ssh"]},
    ]}))
    .unwrap();
    let db = node("Db", None, &[]);
    let ops = node("a", None, &["ops"]);
    let phone = node("b", Some("auth0|7"), &[]);
    let laptop = node("c", Some("auth0|7"), &[]);
    let stranger = node("ops", Some("auth0|8"), &["db"]);
    for (from, to, share_room, expected) in [
        (&phone, &laptop, true, vec!["*", "connect"]),
        (&phone, &stranger, false, vec![]),
        (&phone, &stranger, true, vec!["connect"]),
        (&phone, &db, false, vec!["offer:ssh"]),
        (&ops, &db, false, vec!["offer:ssh"]),
        (&db, &ops, false, vec![]),
        (&stranger, &db, false, vec![]),
    ] {
        assert_eq!(rules.allowed(from, to, share_room).0, expected, "{from:?} {to:?}");
    }
}

#[test]
fn only_a_rule_without_peers_allows_something_at_the_server() {
    let rules = rules(json!({"rules": [{"from": ["*"], "to": ["*"], "allow": ["*"]}, {"from": ["*"], "allow": ["log-read:news.*"]}]})).unwrap();
    let allows = |action| rules.allows_at_server(&node("a", None, &[]), action);
    assert!(allows(Action::LogRead("news.eu")));
    assert!(!allows(Action::LogRead("newsletter")));
    assert!(!allows(Action::LogAppend("news.eu")));
}

#[test]
fn a_mistake_is_named_with_its_place() {
    for (rule, place) in [
        (json!({"from": ["*", "group:x"], "allow": ["*"]}), "from[1]"),
        (json!({"from": ["same-room"], "allow": ["*"]}), "from[0]"),
        (json!({"from": ["same-tag:org:"], "allow": ["*"]}), "from[0]"),
        (json!({"from": ["tag:org:*"], "allow": ["*"]}), "from[0]"),
        (json!({"from": ["*"], "to": ["same-tag:"], "allow": ["*"]}), "to[0]"),
        (json!({"from": ["*"], "allow": ["room:a\nb"]}), "allow[0]"),
        (json!({"from": ["*"], "to": [], "allow": ["*"]}), "to"),
        (json!({"from": ["*"], "allow": ["connect"]}), "allow[0]"),
        (json!({"from": ["*"], "allow": ["lease:a*b"]}), "allow[0]"),
        (json!({"from": ["*"], "to": ["*"], "allow": ["connect", "lease:a"]}), "allow[1]"),
        (json!({"from": ["*"], "to": ["*"], "allow": ["cluster:mesages"]}), "allow[0]"),
    ] {
        assert_eq!(rules(json!({"rules": [rule]})).unwrap_err().place, format!("rules[0].{place}"));
    }
}

#[test]
fn a_failing_test_refuses_the_document() {
    let run = |test| {
        let document =
            json!({"rules": [{"from": ["*"], "to": ["same-room"], "allow": ["connect"]}], "tests": [test]});
        rules(document).err().map(|error| error.to_string())
    };
    let player = json!({"rooms": ["game"]});
    assert_eq!(run(json!({"from": player, "to": player, "allow": ["connect"], "deny": ["offer:ssh"]})), None);
    assert_eq!(
        run(json!({"from": player, "to": {}, "allow": ["connect"]})).unwrap(),
        "tests[0].allow[0]: no rule allows connect"
    );
    assert!(
        run(json!({"from": player, "to": player, "deny": ["*"]})).unwrap().ends_with("rules[0] allows it")
    );
}

#[test]
fn each_rule_of_a_long_document_is_found_by_its_number() {
    let rule = |n: usize| json!({"from": ["*"], "to": [format!("tag:t{n}")], "allow": ["connect"]});
    let rules = rules(json!({"rules": (0..200).map(rule).collect::<Vec<_>>()})).unwrap();
    let peer = node("b", None, &["t0", "t63", "t64", "t199"]);
    assert_eq!(Vec::from_iter(rules.between(&node("a", None, &[]), &peer, false)), [0, 63, 64, 199]);
}

#[test]
fn tests_and_access_decisions_agree_on_every_pattern() {
    let actions = ["connect", "offer:s", "offer:ssh", "offer:sshd", "offer:\u{e9}t\u{e9}", "protocol:ssh"];
    for pattern in ["*", "offer:*", "offer:ssh*", "offer:\u{e9}*"].into_iter().chain(actions) {
        for action in actions {
            let document = json!({
                "rules": [
                    {"from": ["tag:other"], "to": ["*"], "allow": ["*"]},
                    {"from": ["*"], "to": ["*"], "allow": [pattern]},
                ],
                "tests": [{"from": {}, "to": {}, "allow": [action]}],
            });
            let is_allowed = Allowed(vec![pattern.to_owned()]).contains(Action::parse(action).unwrap());
            assert_eq!(rules(document).is_ok(), is_allowed, "{pattern} {action}");
        }
    }
}

/// Without an index, this document would require four billion comparisons.
#[test]
fn a_large_document_in_which_all_rules_match_all_tests_is_checked() {
    let actions = |stem: &str| (0..64).map(|n| format!("offer:{stem}{n}")).collect::<Vec<_>>();
    let rule = json!({"from": ["*"], "to": ["*"], "allow": actions("a")});
    let mut tests = vec![json!({"from": {}, "to": {}, "deny": actions("b")}); 1000];
    tests.push(json!({"from": {}, "to": {}, "deny": ["offer:a63"]}));

    let error = rules(json!({"rules": vec![rule; 1000], "tests": tests})).unwrap_err();
    assert_eq!(error.to_string(), "tests[1000].deny[0]: offer:a63 should be denied, but rules[0] allows it");
}

#[test]
fn same_tag_requires_an_identical_tag_with_the_prefix() {
    let to = ["same-tag:org:", "same-tag:/équipe/*", "same-tag:*", "tag:Domain Users", r"tag:5\*"];
    let list = to.map(|to| json!({"from": ["*"], "to": [to], "allow": ["connect"]}));
    let rules = rules(json!({"rules": list})).unwrap();
    let caller = node("a", None, &["org:acme", "org:initech", "/équipe/db", "staff"]);

    for (tags, expected) in [
        (vec![], vec![]),
        (vec!["org:acme2", "org:Acme", "org:", "org:*", "55"], vec![]),
        (vec!["org:other", "staff"], vec![2]),
        (vec!["org:initech"], vec![0, 2]),
        (vec!["org:acme", "/équipe/db"], vec![0, 1, 2]),
        (vec!["Domain Users", "5*"], vec![3, 4]),
    ] {
        let found = rules.between(&caller, &node("b", None, &tags), false);
        assert_eq!(Vec::from_iter(found), expected, "{tags:?}");
    }
}

#[test]
fn passes_rules_and_rule_tests_agree_on_room_patterns() {
    let longest = "会".repeat(85);
    for (pattern, room, is_allowed) in [
        ("Friday \"night\"", "Friday \"night\"", true),
        ("Friday night", "friday night", false),
        (longest.as_str(), longest.as_str(), true),
        ("acme/*", "acme/küche", true),
        ("a*b", "a*b", true),
        ("a*b", "axb", false),
        (r"solo-\*", "solo-*", true),
        (r"solo-\*", "solo-ann", false),
        (r"solo-\\*", r"solo-\*", true),
        (r"solo-\\*", r"solo-\ann", false),
    ] {
        let terms = PassTerms {
            rooms: vec![pattern.to_owned()],
            until_unix_s: 0,
            issued_unix_s: None,
            for_peers: None,
        };
        assert_eq!(terms.has_room(room), is_allowed, "{pattern} {room}");

        let literal = room.strip_suffix('*').map_or_else(|| room.to_owned(), |stem| format!(r"{stem}\*"));
        let expectation = if is_allowed { "allow" } else { "deny" };
        let rules = rules(json!({
            "rules": [{"from": ["*"], "allow": [format!("room:{pattern}")]}],
            "tests": [{"from": {}, expectation: [format!("room:{literal}")]}],
        }));
        assert_eq!(rules.unwrap().allows_at_server(&Subject::default(), Action::Room(room)), is_allowed);
    }
}

#[test]
fn an_invalid_name_is_rejected_with_the_reason() {
    for (name, reason) in [("", "is empty"), ("a\u{85}", "U+0085"), (&"é".repeat(128), "is 256 bytes long")]
    {
        assert!(check_room_name(name).unwrap_err().to_string().contains(reason));
        assert!(Attributes::new(None, vec![name.to_owned()]).unwrap_err().to_string().contains(reason));
    }
}

#[test]
fn the_largest_permit_leaves_space_in_its_frame_for_an_introduction() {
    let tags = |count: usize, len: usize| (0..count).map(|n| format!("{n:\">len$}")).collect();
    assert!(Attributes::new(None, tags(MAX_TAGS + 1, 2)).is_err());
    assert!(Attributes::new(None, tags(MAX_TAGS, 65)).is_err());

    let peer = Attributes::new(Some("\"".repeat(MAX_OWNER_BYTES)), tags(MAX_TAGS, 64)).unwrap();
    let len = json!(Permit::unlimited(peer)).to_string().len() + 2 * document::MAX_PEER_ACTION_BYTES;
    assert!(len + (7 << 10) < crate::wire::MAX_FRAME_BYTES, "{len}");
}
