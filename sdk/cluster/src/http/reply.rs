//! The JSON of answers: members, status, events.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use data_encoding::BASE64;
use futures_util::{Stream, StreamExt as _};
use meetpoint::clock::millis;
use serde_json::{Value, json};

use crate::cluster::{RestartStep, Status};
use crate::event::Event;
use crate::member::Member;

/// Values as they come, one a line.
pub(super) fn lines(values: impl Stream<Item = Value> + Send + 'static) -> Response {
    let lines = values.map(|value| Ok::<_, Infallible>(format!("{value}\n")));
    ([(CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response()
}

/// Adds what a message brings: as `payload` if it is text, else as `payload_base64`.
pub(super) fn with_payload(mut value: Value, payload: &Bytes) -> Value {
    match std::str::from_utf8(payload) {
        Ok(text) => value["payload"] = text.into(),
        Err(_) => value["payload_base64"] = BASE64.encode(payload).into(),
    }
    value
}

/// Adds the number of items that were missed before this one, if any.
pub(super) fn with_missed(mut value: Value, missed: u64) -> Value {
    if missed > 0 {
        value["missed"] = missed.into();
    }
    value
}

pub(super) fn members(members: &[Member]) -> Value {
    members.iter().map(member).collect()
}

fn member(member: &Member) -> Value {
    json!({
        "name": member.name,
        "id": member.id.to_string(),
        "address": member.address,
        "state": member.state.as_str(),
        "in_state_s": member.in_state_for.as_secs(),
        "incarnation": member.incarnation,
        "uptime_s": member.uptime().as_secs(),
        "last_heard_ms": member.last_heard.map(millis),
        "datacenter": member.datacenter,
        "rack": member.rack,
        "capacity": member.capacity,
        "processes": member.processes,
        "metadata": member.metadata,
        "detour": member.detour.map(|detour| {
            json!({
                "through": detour.through.to_string(),
                "instead_of_ms": detour.instead_of.as_secs_f64() * 1e3,
            })
        }),
        "link": member.link.map(|link| {
            json!({
                "average_ms": link.average.as_secs_f64() * 1e3,
                "p99_ms": link.p99.as_secs_f64() * 1e3,
                "lost_per_mille": link.lost_per_mille,
                "bytes_per_second": link.bytes_per_second,
                "score": link.score,
            })
        }),
    })
}

pub(super) fn restart_step(step: &RestartStep) -> Value {
    match step {
        RestartStep::Asked(member) => json!({ "step": "asked", "member": member }),
        RestartStep::Back { member, after } => {
            json!({ "step": "back", "member": member, "after_ms": millis(*after) })
        }
        RestartStep::Own => json!({ "step": "own" }),
    }
}

pub(super) fn status(status: &Status) -> Value {
    json!({
        "state": status.state.as_str(),
        "healthy": status.is_healthy(),
        "alive": status.alive,
        "suspect": status.suspect,
        "dead": status.dead,
        "quorum": status.has_quorum,
        "parted": status.parted,
    })
}

pub(super) fn event(event: &Event) -> Value {
    match event {
        Event::Up { member: up, returned } => {
            json!({ "event": "up", "member": member(up), "returned": returned })
        }
        Event::Suspected(suspect) => json!({ "event": "suspected", "member": member(suspect) }),
        Event::Trusted(trusted) => json!({ "event": "trusted", "member": member(trusted) }),
        Event::Down { member: down, reason } => {
            json!({ "event": "down", "member": member(down), "reason": reason.as_str() })
        }
        Event::Updated(updated) => json!({ "event": "updated", "member": member(updated) }),
        Event::Partition { here, there } => json!({ "event": "partition", "here": here, "there": there }),
        Event::Healed => json!({ "event": "healed" }),
        Event::Quorum(has_quorum) => json!({ "event": "quorum", "quorum": has_quorum }),
        Event::QuorumRule { rule, previous } => {
            let previous = previous.as_ref().map(ToString::to_string);
            json!({ "event": "quorum_rule", "rule": rule.to_string(), "previous": previous })
        }
        Event::Recovered { member: lost, dead_after, recovered_after, sessions } => json!({
            "event": "recovered",
            "member": member(lost),
            "dead_after_ms": millis(*dead_after),
            "recovered_after_ms": millis(*recovered_after),
            "sessions": sessions,
        }),
        Event::Hotspot { service, key, calls_per_second, members } => json!({
            "event": "hotspot",
            "service": service,
            "key": String::from_utf8_lossy(key),
            "calls_per_second": calls_per_second,
            "members": members,
        }),
        Event::NameTaken { by, started_unix_ms } => {
            json!({ "event": "name_taken", "by": by.to_string(), "started_unix_ms": started_unix_ms })
        }
        Event::Expired { to, name, count } => {
            json!({ "event": "expired", "to": to, "name": name, "count": count })
        }
        Event::FoundedAnew => json!({ "event": "founded_anew" }),
        Event::Rejected(refusal) => {
            json!({ "event": "rejected", "code": refusal.code, "hint": refusal.hint, "detail": refusal.detail })
        }
        Event::TaskFailed(failure) => {
            json!({ "event": "task_failed", "task": failure.task, "reason": failure.reason })
        }
        Event::Missed(count) => json!({ "event": "missed", "count": count }),
    }
}
