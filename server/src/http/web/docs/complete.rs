//! Adds examples and error responses to the OpenAPI specification, since the handler attributes
//! omit them.
//!
//! Most error responses are inferred from each operation's properties, such as whether the
//! operation requires a token, has a request body, refers to a cluster or modifies data. The rest
//! are listed in a table. Each operation also gets a `default` response, which covers errors
//! returned by libraries and proxies.

use std::collections::BTreeMap;

use serde_json::Value;
use utoipa::openapi::example::{Example, ExampleBuilder};
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder};
use utoipa::openapi::{ContentBuilder, OpenApi, Ref, RefOr, Response, ResponseBuilder};

use super::path_parameters;
use crate::http::api::servers::is_registry;
use crate::http::middleware::problem::{MEDIA_TYPE, Problem, ProblemCode};
use crate::http::web::path_item::{ALIAS_SUFFIX, operations};

/// An example of each body, by the name of its schema. `"@Name"` stands for the example of another one.
const EXAMPLES: &str = include_str!("examples.json");
/// Examples of required parameters, by name. Swagger UI fills them in.
const PARAMETERS: &[(&str, &str)] = &[
    ("log", "orders"),
    ("room", "game-7"),
    ("group", "billing"),
    ("member", "worker1"),
    ("server", "a"),
    ("block", "films/1"),
    ("cluster", "default"),
    ("a", "alice"),
    ("b", "bob"),
    ("role", "viewer"),
    ("nonce", NODE),
    ("meetpoint-channel", "f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmq"),
];
/// An example node id. [`IDS`] has the example identifier for each ending of a path.
const NODE: &str = "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa";
const IDS: &[(&str, &str)] = &[
    ("/nodes/{id}", NODE),
    ("/members/{id}", NODE),
    ("/issuers/{name}", "app"),
    ("/lockouts/{owner}", "user-42"),
    ("/nodes/{id}/attributes", NODE),
    ("/nodes/{id}/replace", NODE),
    ("/nodes/{id}/session", NODE),
    ("/revocations/{id}", NODE),
    ("/pending/{id}/approve", NODE),
    ("/pending/{id}/deny", NODE),
    ("/invitations/{id}", "q3syxllr4vydoq5c"),
    ("/join-tokens/{id}", "q3syxllr4vydoq5c"),
    ("/join-tokens/{id}/nodes", "q3syxllr4vydoq5c"),
    ("/clusters/{cluster}/secrets/{id}", "hdtrfxtb456mki2m"),
    ("/relay/secrets/{id}", "1"),
    ("/relay/sessions/{id}", "3"),
    ("/blocks/{block}", "films/1"),
    ("/leases/{name}", "scheduler"),
    ("/seeds/{name}", "seed1"),
    ("/seeds/{name}/drain", "seed1"),
    ("/relay/users/{name}", "alice"),
    ("/clusters/{name}", "fleet"),
];

/// Adds path parameters, examples and problems to all operations.
pub(super) fn complete(contract: &mut OpenApi) {
    let examples = Examples::new();
    let components = contract.components.get_or_insert_default();
    components
        .examples
        .extend(ProblemCode::ALL.iter().map(|code| (code.as_str().to_owned(), example(*code))));
    for (path, item) in &mut contract.paths.paths {
        for (is_change, operation) in operations(item) {
            path_parameters::describe(path, operation);
            for parameter in operation.parameters.iter_mut().flatten() {
                if let RefOr::T(parameter) = parameter {
                    give_example(path, parameter);
                }
            }
            for code in problems(path, operation, is_change) {
                add_problem(operation, code);
            }
            // Probes have no other answers than their own.
            if !operation.tags.iter().flatten().any(|tag| tag == "health") {
                let refused = RefOr::T(problem_answer("Error"));
                operation.responses.responses.entry("default".to_owned()).or_insert(refused);
            }
            examples.fill(operation);
        }
    }
}

fn give_example(path: &str, parameter: &mut Parameter) {
    let has_one = serde_json::to_value(&*parameter).is_ok_and(|said| said.get("example").is_some());
    let by_name = PARAMETERS.iter().find(|(name, _)| parameter.name == *name);
    let by_path = || {
        let braced = format!("{{{}}}", parameter.name);
        IDS.iter().find(|(end, _)| end.contains(&braced) && path.ends_with(end))
    };
    if let Some((_, example)) = by_name.or_else(by_path).filter(|_| !has_one) {
        let builder = ParameterBuilder::from(std::mem::take(parameter));
        *parameter = builder.example(Some(Value::from(*example))).build();
    }
}

/// The problems that an operation can answer with.
fn problems(path: &str, operation: &Operation, is_change: bool) -> Vec<ProblemCode> {
    use ProblemCode as P;
    let id = operation.operation_id.as_deref().unwrap_or_default();
    let id = id.strip_suffix(ALIAS_SUFFIX).unwrap_or(id);
    let schemes = serde_json::to_string(&operation.security).unwrap_or_default();
    let has = |name: &str| {
        let mut parameters = operation.parameters.iter().flatten();
        parameters.any(|parameter| matches!(parameter, RefOr::T(parameter) if parameter.name == name))
    };
    let mut codes = vec![P::RateLimited, P::Timeout, P::Overloaded, P::Internal];
    let mut add = |holds: bool, more: &[ProblemCode]| codes.extend(more.iter().filter(|_| holds));
    add(schemes.contains("admin"), &[P::Unauthorized, P::Forbidden, P::AdminNetwork]);
    add(operation.request_body.is_some(), &[P::TooLarge, P::Invalid]);
    add(takes_json(operation), &[P::BadJson, P::UnsupportedMediaType]);
    add(has("limit"), &[P::BadQuery, P::BadLimit, P::BadCursor]);
    add(path.contains("{cluster}"), &[P::UnknownCluster]);
    let needs_relay = |list: &&str| path.starts_with(&format!("/v1/relay/{list}"));
    add(["credentials", "secrets", "sessions", "users"].iter().any(needs_relay), &[P::RelayOff]);
    let writes = is_change && id != "create_event_ticket" && !path.starts_with("/v1/control/");
    add(writes, &[P::Storage, P::DiskFull]);
    add(writes || is_registry(path), &[P::NotLeading]);
    add(
        operation.tags.iter().flatten().any(|tag| tag == "blocks"),
        &[P::AccessDenied, P::LockedOut, P::BadPass],
    );
    add(matches!(id, "list_rooms" | "get_room"), &[P::RoomsRecovering]);
    add(true, of_operation(id));
    codes
}

fn takes_json(operation: &Operation) -> bool {
    let body = operation.request_body.as_ref();
    body.is_some_and(|body| matches!(body, RefOr::T(body) if body.content.contains_key("application/json")))
}

/// The problems of an operation that do not follow from its properties.
fn of_operation(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "readyz" | "metrics" => &[P::NotReady],
        "make_backup" => &[P::BackupRuns],
        "reload" => &[P::ConfigRefused],
        "remove_server" => &[P::UnknownServer, P::ServerLeads],
        "restart_server" => &[P::UnknownServer, P::NotLeading],
        "list_nodes"
        | "list_join_tokens"
        | "list_cluster_secrets"
        | "list_seeds"
        | "list_leases"
        | "list_revocations" => &[P::ForeignCluster],
        "get_node" | "get_node_attributes" | "remove_node" | "end_node_session" => {
            &[P::BadNodeId, P::UnknownNode, P::ForeignCluster]
        }
        "forget_nodes" => &[P::BadQuery, P::ForeignCluster],
        "sync_blocks" => &[P::BadSignature, P::Unauthorized, P::UnknownNode],
        "explain_path" => &[P::UnknownNode],
        "lift_revocation" => &[P::BadNodeId, P::UnknownRevocation, P::ForeignCluster],
        "break_lease" => &[P::UnknownLease, P::ForeignCluster],
        "tell_revocations" => &[P::BadRevocation, P::OwnCluster],
        "get_join_token" | "revoke_join_token" => &[P::BadTokenId, P::UnknownToken, P::ForeignCluster],
        "remove_nodes_of_join_token" => &[P::BadTokenId, P::UnknownToken, P::ClusterFull, P::ForeignCluster],
        "add_cluster_secret" => &[P::KnownSecret, P::RaftSecret, P::ClusterFull, P::ForeignCluster],
        "drop_cluster_secret" => &[P::UnknownSecret, P::ForeignCluster],
        "add_cluster" => &[
            P::OwnCluster,
            P::KnownCluster,
            P::ForeignClusterKnown,
            P::ClusterFull,
            P::PublicSeedInPrivateCluster,
            P::BadSeedInPublicCluster,
            P::NoSeedInPublicCluster,
        ],
        "remove_cluster" => &[P::OwnCluster, P::ClusterInUse],
        "change_cluster" => &[P::OlderServers, P::ForeignCluster],
        "create_scoped_token" => &[
            P::KnownScopedToken,
            P::OlderServers,
            P::TooManyScopedTokens,
            P::UnknownCluster,
            P::ForeignCluster,
        ],
        "revoke_scoped_token" => &[P::UnknownScopedToken],
        "replace_api_token" => &[P::GivenToken],
        "drop_replaced_api_token" => &[P::NoTokenBefore],
        "watch_events" => {
            &[P::BadQuery, P::BadEventId, P::NotAcceptable, P::UnknownCluster, P::UpgradeRequired]
        }
        _ => of_seeds(id),
    }
}

/// The problems of the operations on seeds.
fn of_seeds(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "drain_seed" => &[P::UnknownSeed, P::NotDrainable, P::ForeignCluster],
        "get_seed_drain" => &[P::UnknownSeed, P::NotSet, P::ForeignCluster],
        "get_seed" | "undrain_seed" => &[P::UnknownSeed, P::ForeignCluster],
        "put_seed" => &[
            P::SeedAddressTaken,
            P::SeedAddressRefused,
            P::PublicSeedInPrivateCluster,
            P::BadSeedInPublicCluster,
            P::DeclaredPublicButPrivate,
            P::DeclaredPrivateButPublic,
            P::ClusterFull,
            P::ForeignCluster,
        ],
        "invite_seed" => &[
            P::SeedAddressTaken,
            P::SeedAddressRefused,
            P::PublicSeedInPrivateCluster,
            P::DeclaredPublicButPrivate,
            P::ClusterFull,
            P::ForeignCluster,
        ],
        "change_seed" => {
            &[P::UnknownSeed, P::BadSeedInPublicCluster, P::NoSeedInPublicCluster, P::ForeignCluster]
        }
        "delete_seed" => &[P::UnknownSeed, P::NoSeedInPublicCluster, P::ForeignCluster],
        "register_seed" => &[
            P::BadRegistration,
            P::BadToken,
            P::ClockSkew,
            P::StaleRegistration,
            P::SeedNameTaken,
            P::SeedAddressTaken,
            P::SeedApproved,
            P::SeedAddressRefused,
            P::PublicSeedInPrivateCluster,
            P::ClusterFull,
            P::ForeignCluster,
        ],
        "open_channel" => &[P::SecretDiffers],
        "send_on_channel" | "receive_on_channel" => &[P::BadRequest, P::UnknownChannel],
        "prove_seed" => &[P::BadQuery, P::NotHere],
        _ => of_publishing(id),
    }
}

/// The specific problems of the operations on public addresses.
fn of_publishing(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "list_publishers" | "list_publications" => &[P::ForeignCluster],
        "put_publisher" => &[P::UnknownNode, P::UnknownToken, P::ClusterFull, P::ForeignCluster],
        "get_publisher" | "remove_publisher" => {
            &[P::UnknownNode, P::UnknownToken, P::UnknownPublisher, P::ForeignCluster]
        }
        "release_publication" => &[P::UnknownPublication, P::PublicationInUse, P::ForeignCluster],
        _ => of_admission(id),
    }
}

/// The specific problems of the operations that invite, approve and rename machines.
fn of_admission(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "create_invitation" => &[P::OlderServers, P::ClusterFull, P::ForeignCluster],
        "get_invitation" => &[P::BadTokenId, P::UnknownToken, P::ForeignCluster],
        "log_in" => &[P::ApprovalPending, P::BadToken, P::NodeRemoved, P::ClusterFull, P::ForeignCluster],
        "list_pending" => &[P::ForeignCluster],
        "approve_pending" => &[P::BadNodeId, P::UnknownPending, P::ForeignCluster],
        "deny_pending" => &[P::BadNodeId, P::UnknownPending, P::ClusterFull, P::ForeignCluster],
        "create_join_token" => &[P::OlderServers, P::BadQuery, P::BadTokenId, P::ForeignCluster],
        "replace_node" => &[P::BadNodeId, P::UnknownNode, P::NoSuccessor, P::ClusterFull, P::ForeignCluster],
        "rename_node" => &[P::BadNodeId, P::UnknownNode, P::NameTaken, P::NotRenamable, P::ForeignCluster],
        _ => of_access(id),
    }
}

/// The specific problems of the operations on issuers, rules, attributes and lock-outs.
fn of_access(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "list_issuers" | "check_pass" | "list_lockouts" | "list_rooms" => &[P::ForeignCluster],
        "put_issuer" => &[P::KnownIssuer, P::ClusterFull, P::OlderServers, P::ForeignCluster],
        "get_issuer" | "remove_issuer" => &[P::UnknownIssuer, P::ForeignCluster],
        "get_rules" | "remove_rules" => &[P::NoRules, P::ForeignCluster],
        "put_rules" => &[P::BadQuery, P::OlderServers, P::ForeignCluster],
        "explain_rules" => &[P::BadQuery, P::UnknownNode, P::ForeignCluster],
        "set_node_attributes" => {
            &[P::BadNodeId, P::UnknownNode, P::LockedOut, P::OlderServers, P::ForeignCluster]
        }
        "put_lockout" => &[P::Invalid, P::ClusterFull, P::OlderServers, P::ForeignCluster],
        "get_room" => &[P::BadQuery, P::Invalid, P::ForeignCluster],
        "close_room" => &[P::BadQuery, P::Invalid, P::OlderServers, P::ForeignCluster],
        "remove_room_member" => &[P::BadNodeId, P::BadQuery, P::Invalid, P::OlderServers, P::ForeignCluster],
        "get_lockout" | "remove_lockout" => &[P::UnknownLockout, P::ForeignCluster],
        _ => of_logs(id),
    }
}

/// The specific problems of the operations on logs and mailboxes.
fn of_logs(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "list_logs" | "list_mailboxes" => &[P::ForeignCluster, P::Storage],
        "get_log" => &[P::UnknownLog, P::ForeignCluster, P::Storage],
        "put_log" => &[P::LogFull, P::ForeignCluster],
        "delete_log" | "trim_log" => &[P::BadQuery, P::Invalid, P::UnknownLog, P::ForeignCluster],
        "append_entry" => &[P::OtherNumber, P::LogFull, P::ForeignCluster],
        "read_entries" => &[P::UnknownLog, P::OtherNumber, P::ForeignCluster, P::Storage],
        "open_log_socket" => &[P::BadQuery, P::Invalid, P::UpgradeRequired, P::LogFull, P::ForeignCluster],
        "delete_group" | "list_dead_letters" | "list_aside" => {
            &[P::Invalid, P::UnknownLog, P::UnknownGroup, P::ForeignCluster]
        }
        "retry_dead_letters" | "retry_aside" | "dismiss_dead_letters" | "dismiss_aside" => {
            &[P::BadQuery, P::Invalid, P::UnknownLog, P::UnknownGroup, P::NotDeadLetter, P::ForeignCluster]
        }
        "delete_mailboxes" => &[P::Invalid, P::ForeignCluster],
        _ => of_relay(id),
    }
}

/// The specific problems of the relay's operations.
fn of_relay(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "create_relay_credentials" => &[P::BadPass, P::LockedOut],
        "export_relay_usage" | "get_history" => &[P::BadQuery],
        "put_relay_quota" | "revoke_relay_credentials" => &[P::Invalid, P::RelayFull, P::OlderServers],
        "remove_relay_quota" | "restore_relay_credentials" => &[P::Invalid],
        "put_relay_user" => &[P::RelayFull, P::RaftSecret],
        "get_relay_quota" | "get_relay_revocation" => &[P::Invalid, P::NotSet],
        "get_relay_user" | "remove_relay_user" => &[P::UnknownRelayUser],
        "add_relay_secret" => &[P::KnownRelaySecret, P::RaftSecret, P::RelayFull],
        "drop_relay_secret" => &[P::UnknownRelaySecret, P::CurrentRelaySecret],
        "end_relay_session" => &[P::UnknownRelaySession, P::RelayUnreachable],
        _ => of_blocks(id),
    }
}

/// The specific problems of the block directory's operations.
fn of_blocks(id: &str) -> &'static [ProblemCode] {
    use ProblemCode as P;
    match id {
        "list_rare_blocks" => &[P::UnknownNode, P::ForeignCluster, P::Storage],
        "sync_metadata" | "sync_temperatures" => &[P::UnknownNode, P::ForeignCluster],
        "report_blocks" => &[P::BadSignature, P::ClockSkew, P::UnknownNode, P::ForeignCluster],
        "heat_block" | "locate_block" => {
            &[P::BadSignature, P::ClockSkew, P::BadNodeId, P::UnknownNode, P::ForeignCluster]
        }
        "announce_peer" => &[
            P::BadSignature,
            P::ClockSkew,
            P::BadNodeId,
            P::BadToken,
            P::NameTaken,
            P::NodeRemoved,
            P::UnknownNode,
            P::ClusterFull,
            P::ForeignCluster,
        ],
        "disconnect_peer" => {
            &[P::BadSignature, P::ClockSkew, P::BadNodeId, P::UnknownNode, P::ForeignCluster]
        }
        "list_peers" | "get_node_info" | "get_node_status" => {
            &[P::UnknownNode, P::ForeignCluster, P::Storage]
        }
        "open_messages" => &[
            P::BadQuery,
            P::UpgradeRequired,
            P::UnknownCluster,
            P::UnknownNode,
            P::ForeignCluster,
            P::NotLeading,
        ],
        "get_block" | "get_block_metadata" => {
            &[P::Invalid, P::UnknownBlock, P::UnknownNode, P::ForeignCluster, P::Storage]
        }
        _ => &[],
    }
}

/// Adds a problem to the response with its status. The example is a reference into the components.
fn add_problem(operation: &mut Operation, code: ProblemCode) {
    let status = code.status().as_str().to_owned();
    let reason = code.status().canonical_reason().unwrap_or("Error");
    let answer =
        operation.responses.responses.entry(status).or_insert_with(|| RefOr::T(problem_answer(reason)));
    let RefOr::T(answer) = answer else { return };
    let Some(RefOr::T(content)) = answer.content.get_mut(MEDIA_TYPE) else { return };
    let example = Ref::new(format!("#/components/examples/{}", code.as_str()));
    content.examples.insert(code.as_str().to_owned(), RefOr::Ref(example));
}

fn example(code: ProblemCode) -> RefOr<Example> {
    let problem = serde_json::to_value(Problem::new(code, "a description of the specific error")).ok();
    RefOr::T(ExampleBuilder::new().summary(code.hint()).value(problem).build())
}

fn problem_answer(description: &str) -> Response {
    let problem = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).build();
    ResponseBuilder::new().description(description).content(MEDIA_TYPE, problem).build()
}

/// The examples of bodies.
struct Examples(BTreeMap<String, Value>);

impl Examples {
    fn new() -> Self {
        #[allow(
            clippy::expect_used,
            reason = "a file that is compiled in; each test that reads the contract would fail first"
        )]
        Self(serde_json::from_str(EXAMPLES).expect("the examples are one object"))
    }

    fn fill(&self, operation: &mut Operation) {
        if let Some(RefOr::T(body)) = &mut operation.request_body {
            for (media_type, content) in &mut body.content {
                self.give(media_type, content);
            }
        }
        for answer in operation.responses.responses.values_mut() {
            let RefOr::T(answer) = answer else { continue };
            for (media_type, content) in &mut answer.content {
                self.give(media_type, content);
            }
        }
    }

    fn give(&self, media_type: &str, content: &mut RefOr<utoipa::openapi::Content>) {
        let RefOr::T(content) = content else { return };
        if content.example.is_some() || !content.examples.is_empty() {
            return;
        }
        content.example = match &content.schema {
            Some(RefOr::Ref(schema)) => schema.ref_location.rsplit('/').next().and_then(|name| self.of(name)),
            _ => TEXTS.iter().find(|(name, _)| *name == media_type).map(|(_, text)| Value::from(*text)),
        };
    }

    /// The example of a schema. Circular references are cut at [`MAX_DEPTH`].
    fn of(&self, name: &str) -> Option<Value> {
        self.0.get(name).map(|example| self.resolved(example, MAX_DEPTH))
    }

    fn resolved(&self, value: &Value, depth: usize) -> Value {
        let deeper = |value: &Value| self.resolved(value, depth.saturating_sub(1));
        match value {
            Value::String(text) => {
                let named = text.strip_prefix('@').filter(|_| depth > 0).and_then(|name| self.0.get(name));
                named.map_or_else(|| value.clone(), deeper)
            }
            Value::Array(items) => items.iter().map(deeper).collect(),
            Value::Object(members) => {
                members.iter().map(|(name, value)| (name.clone(), deeper(value))).collect()
            }
            other => other.clone(),
        }
    }
}

/// Metrics in one of the text formats, which differ in their end.
macro_rules! metrics {
    ($end:literal) => {
        concat!(
            "# HELP meetpoint_sessions Connected nodes by network class.\n# TYPE meetpoint_sessions gauge\n",
            "meetpoint_sessions{class=\"PublicOpen\"} 3\n",
            $end
        )
    };
}

/// Examples of bodies that are not JSON. Two of them are binary.
const TEXTS: [(&str, &str); 5] = [
    ("application/octet-stream", "(binary data)"),
    ("text/event-stream", EVENT),
    ("text/plain", metrics!("")),
    ("application/openmetrics-text", metrics!("# EOF\n")),
    ("application/vnd.sqlite3", "(binary data)"),
];
/// The nesting depth up to which references in examples are resolved.
const MAX_DEPTH: usize = 8;
/// An event of an event stream.
const EVENT: &str = "id: 00c5d1a2b3e4f596-7\nevent: node:leave\ndata: {\"id\":\"00c5d1a2b3e4f596-7\",\"seq\":7,\"type\":\"node:leave\",\
                     \"data\":{\"node\":\"3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa\",\"graceful\":true},\
                     \"timestamp\":1795321568536,\"sender\":\"node:3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa\",\
                     \"cluster\":\"default\"}\n\n";
