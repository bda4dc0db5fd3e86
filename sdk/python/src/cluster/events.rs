//! Members and their events for Python: the name of the class in `meetpoint.members`, and its fields as JSON.

use meetpoint_bindings::events::refusal;
use meetpoint_cluster::{Event, Member};
use serde_json::{Value, json};

/// An event.
pub(super) fn named(event: &Event) -> (&'static str, String) {
    let (name, fields) = match event {
        Event::Up { member: up, returned } => ("Up", json!({ "member": member(up), "returned": returned })),
        Event::Suspected(suspect) => ("Suspected", json!({ "member": member(suspect) })),
        Event::Trusted(trusted) => ("Trusted", json!({ "member": member(trusted) })),
        Event::Down { member: gone, reason } => {
            ("Down", json!({ "member": member(gone), "reason": reason.as_str() }))
        }
        Event::Updated(updated) => ("Updated", json!({ "member": member(updated) })),
        Event::Partition { here, there } => ("Partition", json!({ "here": here, "there": there })),
        Event::Healed => ("Healed", json!({})),
        Event::Quorum(has_quorum) => ("Quorum", json!({ "has_quorum": has_quorum })),
        Event::QuorumRule { rule, previous } => {
            let previous = previous.as_ref().map(ToString::to_string);
            ("QuorumRule", json!({ "rule": rule.to_string(), "previous": previous }))
        }
        Event::Expired { to, name, count } => ("Expired", json!({ "to": to, "name": name, "count": count })),
        Event::NameTaken { by, .. } => ("NameTaken", json!({ "by": by.to_string() })),
        Event::FoundedAnew => ("FoundedAnew", json!({})),
        Event::Rejected(reason) => ("Rejected", refusal(reason)),
        Event::TaskFailed(failure) => {
            ("TaskFailed", json!({ "task": failure.task, "reason": failure.reason }))
        }
        Event::Missed(count) => ("Missed", json!({ "count": count })),
        Event::Recovered { member: lost, dead_after, recovered_after, sessions } => {
            let fields = json!({
                "member": member(lost),
                "dead_after": dead_after.as_secs_f64(),
                "recovered_after": recovered_after.as_secs_f64(),
                "sessions": sessions,
            });
            ("Recovered", fields)
        }
        Event::Hotspot { service, key, calls_per_second, members } => {
            let fields = json!({
                "service": service,
                "key": String::from_utf8_lossy(key),
                "calls_per_second": calls_per_second,
                "members": members,
            });
            ("Hotspot", fields)
        }
        _ => ("Event", json!({})),
    };
    (name, fields.to_string())
}

/// A list of members.
pub(super) fn members(members: &[Member]) -> String {
    members.iter().map(member).collect::<Value>().to_string()
}

fn member(member: &Member) -> Value {
    json!({
        "id": member.id.to_string(), "name": member.name, "state": member.state.as_str(), "address": member.address,
        "uptime": member.uptime().as_secs_f64(), "datacenter": member.datacenter, "rack": member.rack,
        "capacity": member.capacity, "processes": member.processes, "metadata": member.metadata,
    })
}
