//! Compares what the members have sent with what they have received and reported.

use std::collections::BTreeSet;
use std::time::Duration;

use meetpoint_test_support::poll::poll;

use super::ROOM;
use super::history::History;
use super::member::Member;
use crate::combinations::deployments::{Component, Infrastructure};
use crate::combinations::record::Record;

/// This exceeds the two minutes after which a sender must report an undelivered message.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until `check` succeeds, and adds that to the timeline.
pub(super) fn eventually(record: &Record, goal: &str, mut check: impl FnMut() -> Result<(), String>) {
    poll(TIMEOUT, POLL_INTERVAL, || check().map_err(|error| format!("expected that {goal}: {error}")));
    record.note(goal);
}

/// Waits until each member has received a new message from each other one, and all earlier ones.
pub(super) fn expect_exchange(record: &Record, when: &str, members: &[&Member]) {
    // The next message may already have been sent without being logged yet.
    let goals: Vec<_> = members.iter().map(|member| member.history().last_sent() + 2).collect();

    eventually(record, &format!("{} members exchange messages {when}", members.len()), || {
        let histories: Vec<_> = members.iter().map(|member| member.history()).collect();
        let mut pending = Vec::new();
        for (sender, &last) in histories.iter().zip(&goals) {
            let recipients = histories.iter().filter(|recipient| recipient.name != sender.name);
            pending.extend(recipients.filter_map(|recipient| delivery(sender, recipient, last).err()));
        }
        if pending.is_empty() { Ok(()) } else { Err(pending.join("\n")) }
    });
}

/// Fails while the messages up to `last` are on their way, and panics if any message was lost.
pub(super) fn delivery(sender: &History, recipient: &History, last: usize) -> Result<(), String> {
    let pair = format!("{} to {}", sender.name, recipient.name);
    let reports = sender.reports_about(&recipient.name);
    assert!(reports.is_empty(), "{pair}: messages were reported as missed: {reports:?}");

    let newest = newest_without_gaps(sender, recipient);
    if newest >= last { Ok(()) } else { Err(format!("{pair}: {newest} of {last} arrived")) }
}

/// Waits until each member lists exactly the other ones.
pub(super) fn expect_member_lists(record: &Record, members: &[&Member]) {
    eventually(record, "the member lists agree", || {
        members.iter().try_for_each(|member| {
            let mut listed = member.history().sent.pop().unwrap_or_default();
            listed.insert(member.name.clone());
            if listed == names(members) { Ok(()) } else { Err(format!("{} lists {listed:?}", member.name)) }
        })
    });
}

/// Waits until a server lists exactly these members.
pub(super) fn expect_server_list(
    record: &Record,
    infrastructure: &Infrastructure,
    server: &Component,
    members: &[&Member],
) {
    let path = format!("/v1/clusters/default/rooms/{ROOM}");

    eventually(record, "the server lists the members", || {
        let (_, room) = server.request(&infrastructure.admin_token, "GET", &path, "");
        let listed = room["members"].as_array().into_iter().flatten();
        let listed: BTreeSet<_> =
            listed.filter_map(|member| member["name"].as_str().map(str::to_owned)).collect();
        if listed == names(members) { Ok(()) } else { Err(room.to_string()) }
    });
}

/// Verifies that a removed member is cut off, and that the resulting losses have been reported.
pub(super) fn expect_excluded(record: &Record, removed: &Member, others: &[&Member]) {
    eventually(record, "the removed member is cut off, and all losses are reported", || {
        let removed = removed.history();
        if !removed.is_removed || removed.rejected_broadcasts == 0 {
            return Err(format!("{} can still receive or send", removed.name));
        }

        others.iter().try_for_each(|other| {
            let other = other.history();
            losses_are_reported(&removed, &other)?;
            losses_are_reported(&other, &removed)
        })
    });
}

/// Accounts for the messages that were sent while both were in the room. No later one may arrive.
fn losses_are_reported(sender: &History, recipient: &History) -> Result<(), String> {
    let pair = format!("{} to {}", sender.name, recipient.name);
    let last = if sender.is_removed {
        sender.last_sent()
    } else {
        sender.sent.iter().rposition(|members| members.contains(&recipient.name)).map_or(0, |index| index + 1)
    };

    let newest = newest_without_gaps(sender, recipient);
    assert!(newest <= last, "{pair}: message {newest} arrived, although the removal followed {last}");

    // The recipient may have been removed between the last listing and its broadcast.
    let owed = if sender.is_removed { last } else { last - 1 };
    let reported: usize = sender.reports_about(&recipient.name).values().sum();
    if newest + reported < owed {
        return Err(format!("{pair}: {newest} of {owed} arrived, and {reported} were reported"));
    }
    Ok(())
}

/// Returns the number of the newest message that has arrived, or 0. Panics if an earlier one is
/// missing that was sent after the recipient had entered.
fn newest_without_gaps(sender: &History, recipient: &History) -> usize {
    let numbers = recipient.received_from(&sender.name);
    let (Some(&oldest), Some(&newest)) = (numbers.first(), numbers.last()) else { return 0 };

    let is_late = sender.sent.iter().take(oldest - 1).any(|members| members.contains(&recipient.name));
    let has_gap = numbers.len() != newest - oldest + 1;
    assert!(!is_late && !has_gap, "{} to {}: messages were lost: {numbers:?}", sender.name, recipient.name);
    newest
}

fn names(members: &[&Member]) -> BTreeSet<String> {
    members.iter().map(|member| member.name.clone()).collect()
}
