use super::*;
use crate::addons::notify::notifier::notification::Content;

const START: UnixMs = UnixMs(1_800_000_000_000);

fn outbox(channels: &[ChannelKind]) -> Outbox {
    let mut outbox = Outbox::new(START, []);
    for channel in channels {
        outbox.push(START, *channel, Notification::new(String::new(), START, "server", Content::test()));
    }
    outbox
}

fn next(outbox: &Outbox, now: UnixMs, channel: ChannelKind) -> Option<(i64, u64)> {
    outbox.next(now, channel).map(|(number, _, wait)| (number, wait.as_secs()))
}

#[test]
fn failed_delivery_backs_off_for_a_day_and_holds_up_only_its_channel() {
    let mut outbox = outbox(&[ChannelKind::Slack, ChannelKind::Slack, ChannelKind::Email]);
    let (mut now, mut waits) = (START, Vec::new());
    while outbox.finish(now, 1, &Err(Failure::new("down"))) == Some(DeliveryState::Waiting) {
        assert_eq!(next(&outbox, now, ChannelKind::Email), Some((3, 0)));
        let (number, wait_s) = next(&outbox, now, ChannelKind::Slack).unwrap();
        assert_eq!(number, 1);
        waits.push(wait_s);
        now = now.plus(Duration::from_secs(wait_s));
    }
    assert_eq!(waits[..12], [2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1800, 1800]);
    assert_eq!(waits.iter().sum::<u64>() / 3600, 24);
    assert_eq!(next(&outbox, now, ChannelKind::Slack), Some((2, 0)));
}

#[test]
fn retry_after_holds_until_the_settings_or_the_clock_change() {
    let mut outbox = outbox(&[ChannelKind::Slack, ChannelKind::Email]);
    outbox.finish(START, 1, &Err(Failure::new("429").retry(Retry::After(Duration::from_secs(90)))));
    assert_eq!(next(&outbox, START, ChannelKind::Slack), Some((1, 90)));
    assert_eq!(next(&outbox, START.minus(MAX_AGE), ChannelKind::Slack), Some((1, 0)));
    outbox.set_channels(START, &[ChannelKind::Slack]);
    assert_eq!(next(&outbox, START, ChannelKind::Slack), Some((1, 0)));
    assert_eq!(outbox.deliveries[&2].state, DeliveryState::Failed);
}

#[test]
fn interrupted_delivery_is_repeated_only_where_the_receiver_recognises_it() {
    let mut before = outbox(&ChannelKind::ALL);
    (1..=6).for_each(|number| before.begin(number));
    let after = Outbox::new(START, (*before.deliveries).clone());
    let repeated: Vec<_> =
        ChannelKind::ALL.into_iter().filter(|kind| after.next(START, *kind).is_some()).collect();
    assert_eq!(repeated, [ChannelKind::Webhook, ChannelKind::Matrix]);
}

#[test]
fn queue_and_history_are_bounded() {
    let outbox = outbox(&[ChannelKind::Ntfy; 300]);
    assert_eq!(outbox.deliveries.len(), MAX_WAITING + MAX_ENDED);
    assert_eq!(outbox.deliveries[&300].state, DeliveryState::Waiting);
}
