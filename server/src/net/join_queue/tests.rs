//! Tests of the queue and its window, in virtual time.

use std::collections::VecDeque;

use tokio::time::advance;

use super::window::MIN_LIMIT;
use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a queue at its lowest limit, and the slots that fill it.
async fn congested() -> (Arc<JoinQueue>, Vec<JoinSlot>) {
    let queue = JoinQueue::new();
    advance(SECOND).await;

    let slots = (0..MIN_LIMIT).map(|_| queue.occupy()).collect();
    queue.occupy().complete(2 * SECOND);
    (queue, slots)
}

fn has_room(queue: &JoinQueue) -> bool {
    queue.state.lock().window.has_room(Instant::now())
}

#[tokio::test(start_paused = true)]
async fn neither_one_slow_join_nor_idle_clients_cause_a_limit() {
    let queue = JoinQueue::new();
    advance(SECOND).await;
    queue.occupy().complete(5 * SECOND);

    let _idle: Vec<_> = (0..10_000).map(|_| queue.occupy()).collect();
    advance(SECOND).await;
    queue.occupy().complete(SECOND / 10);
    assert!(has_room(&queue));
}

#[tokio::test(start_paused = true)]
async fn a_completion_makes_room_but_a_rejection_does_not() {
    let (queue, mut slots) = congested().await;

    slots.pop().unwrap().reject();
    assert!(!has_room(&queue));

    slots.pop().unwrap().complete(SECOND);
    assert!(has_room(&queue));
}

#[tokio::test(start_paused = true)]
async fn nodes_are_shed_until_stalled_slots_expire() {
    let (queue, _slots) = congested().await;
    let mut stalled: Vec<_> = (0..1000).map(|_| queue.occupy()).collect();
    let stall_more = async {
        tokio::time::sleep(2 * SECOND).await;
        stalled.extend((0..1000).map(|_| queue.occupy()));
    };
    let (slot, ()) = tokio::join!(queue.wait(true), stall_more);
    assert!(slot.is_none());

    let begun = Instant::now();
    assert!(queue.wait(true).await.is_none());
    assert!(begun.elapsed() < SECOND, "the node would have probed the other servers");

    assert!(queue.wait(false).await.is_some());
    assert_eq!(queue.shed(), 2);
}

#[tokio::test(start_paused = true)]
async fn recovery_pauses_joins_only_during_overload() {
    let queue = JoinQueue::new();
    let recover = || timeout(2 * SECOND, queue.pause_during(|| true));

    recover().await.unwrap_err();
    assert!(has_room(&queue));

    queue.record_shed();
    recover().await.unwrap_err();
    assert!(!has_room(&queue));

    advance(SECOND).await;
    assert!(has_room(&queue));
}

/// Each of six followers is offered as many joins as the leader can complete in total.
#[test]
fn followers_keep_the_leader_busy_and_its_queue_short() {
    for capacity in [200, 400, 1500] {
        let start = Instant::now();
        let mut windows: Vec<_> = (0..6).map(|_| Window::new(start)).collect();
        let mut leader = VecDeque::new();

        for step in 0..capacity * 40 {
            let now = start + SECOND * step / capacity;
            for (follower, window) in windows.iter_mut().enumerate() {
                if window.has_room(now) {
                    leader.push_back((follower, window.occupy(now), now));
                }
            }

            let (follower, id, since) = leader.pop_front().expect("the leader is never idle");
            windows[follower].record(now, now - since);
            windows[follower].release(id);

            let bound = if now < start + 25 * SECOND { 10 * SECOND } else { SECOND * 3 / 2 };
            assert!(now - since < bound, "capacity {capacity}, step {step}");
        }
    }
}
