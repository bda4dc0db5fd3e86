//! Implements `meetpoint explain`, which shows the path between two nodes and the access rules that
//! apply to them.

use meetpoint_proto::shown::is_unprintable;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::answer::parse;
use super::client::{Access, Client};
use super::{cluster_path, show};
use crate::args::ExplainArgs;
use crate::exit::Failure;

#[derive(Deserialize)]
struct PathExplanation {
    text: String,
}

#[derive(Deserialize)]
struct AccessExplanation {
    has_rules: bool,
    rules: Vec<MatchingRule>,
}

#[derive(Deserialize)]
struct MatchingRule {
    index: usize,
    name: Option<String>,
    allow: Vec<String>,
}

/// `meetpoint explain`.
pub(crate) async fn explain(args: ExplainArgs) -> Result<(), Failure> {
    let ExplainArgs { at, a, b } = args;
    let client = Client::new(&at.server, Access::Read)?;
    let pair = client.get(&cluster_path(&at, &format!("paths/{}/{}", segment(&a), segment(&b)))).await?;
    let PathExplanation { text } = parse(&pair)?;
    let mut whole: Map<String, Value> = parse(&pair)?;
    let mut lines = Vec::new();
    for (field, from, to) in [("access_a_to_b", &a, &b), ("access_b_to_a", &b, &a)] {
        let query = format!("rules/explain?from={}&to={}", segment(from), segment(to));
        let answer = match client.get(&cluster_path(&at, &query)).await {
            Ok(answer) => answer,
            Err(failure) if failure.is_temporary() => return Err(failure),
            // The server is of an earlier release or not the cluster's home, or a node is not registered.
            Err(_) => break,
        };
        let AccessExplanation { has_rules: true, rules } = parse(&answer)? else { break };
        if rules.is_empty() {
            lines.push(format!("No rule allows {from} to reach {to}."));
        }
        for MatchingRule { index, name, allow } in rules {
            let name =
                name.map(|name| format!(" ({})", name.replace(is_unprintable, " "))).unwrap_or_default();
            lines.push(format!("rules[{index}]{name} allows {from} to reach {to}: {}", allow.join(", ")));
        }
        whole.insert(field.to_owned(), answer);
    }
    lines.push(text);
    show(&at.server, &Value::Object(whole), || lines.join("\n"))
}
