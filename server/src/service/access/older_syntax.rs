//! Rejects access rules that another server could not read during a rolling upgrade.
//!
//! If that server became the leader, it would treat the rules as corrupt and deny all access.

use meetpoint_proto::access::{Action, Document};
use meetpoint_proto::name::Capability;

use crate::service::ServiceError;
use crate::store::{Store, older_schema};

/// The first data format whose servers support `same-tag`, and free text in tags and room names.
const FREE_TEXT_SCHEMA: i64 = 23;
const MAX_OLDER_TAGS: usize = 16;

pub(super) async fn check(store: &Store, document: &Document) -> Result<(), ServiceError> {
    if store.is_replicated()
        && older_schema::common_schema(store).await? < FREE_TEXT_SCHEMA
        && !is_readable(document)
    {
        return Err(ServiceError::OlderServers);
    }
    Ok(())
}

fn is_readable(Document { rules, tests }: &Document) -> bool {
    let is_tag = |tag: &str| tag.parse::<Capability>().is_ok();
    let is_selector =
        |text: &String| !text.starts_with("same-tag:") && text.strip_prefix("tag:").is_none_or(is_tag);
    // Room names had the same restrictions that lease names still have.
    let is_room = |room: &str| Action::parse(&format!("lease:{room}")).is_ok();

    let mut selectors = rules.iter().flat_map(|rule| rule.to.iter().flatten().chain(&rule.from));
    let mut nodes = tests.iter().flat_map(|test| test.to.iter().chain([&test.from]));
    let tested = tests.iter().flat_map(|test| test.allow.iter().chain(&test.deny));
    let actions = rules.iter().flat_map(|rule| &rule.allow.0).chain(tested);

    selectors.all(is_selector)
        && nodes.all(|node| node.tags.len() <= MAX_OLDER_TAGS && node.tags.iter().all(|tag| is_tag(tag)))
        && actions.filter_map(|action| action.strip_prefix("room:")).all(is_room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_syntax_is_detected_in_rules_and_in_tests() {
        let text = r#"{"rules": [{"from": ["tag:ops"], "to": ["same-room"], "allow": ["room:game*"]}],
            "tests": [{"from": {"tags": ["db"]}, "deny": ["room:lobby"]}]}"#;
        assert!(is_readable(&serde_json::from_str(text).unwrap()));

        for (older, newer) in
            [("ops", "org:a"), ("same-room", "same-tag:a"), ("game", "a b"), ("db", "/db"), ("lobby", "a b")]
        {
            assert!(!is_readable(&serde_json::from_str(&text.replace(older, newer)).unwrap()), "{newer}");
        }
    }
}
