use std::collections::BTreeSet;

use proptest::collection::btree_set;
use proptest::prelude::*;

use super::*;
use crate::directory::{Held, Update, block_key};

type Ids = BTreeSet<u32>;

fn id(number: u32) -> BlockId {
    format!("films/{number:010}").parse().expect("an id")
}

fn hash(id: &BlockId) -> BlockHash {
    block_key(&"plant".parse().expect("a name"), id).into()
}

/// The bytes that a report of a block takes.
fn report_len(id: &BlockId) -> usize {
    let update = Update::Location { block_id: id.clone(), data: Held { held: true } };
    let update = serde_json::to_string(&update).expect("JSON");
    // The update is a text within the JSON that is sent.
    serde_json::to_string(&update).expect("JSON").len() - 1
}

/// A server that knows some blocks of a node.
fn answer(question: Question, known: &[(BlockHash, BlockId)]) -> SyncResponse {
    let range = question.range.clone();
    let within = || known.iter().filter(|(hash, _)| range.contains(&hash.0));
    let id = |hash: BlockHash| known.iter().find(|(known, _)| *known == hash).expect("it is known").1.clone();
    let answer = SyncResponse { known: within().count(), ..SyncResponse::default() };
    match question.compare(within().map(|(hash, _)| *hash)) {
        Ok(Difference { first, second }) => {
            SyncResponse { announce: first, withdraw: second.into_iter().map(id).collect(), ..answer }
        }
        Err(TooSmall { differences }) => SyncResponse { too_many: Some(differences), ..answer },
    }
}

/// Compares a node's blocks with the known ones. Returns the bytes that were sent in both directions.
fn compare(node: &Ids, known: &Ids) -> usize {
    let known_ids: Vec<_> = known.iter().map(|number| (hash(&id(*number)), id(*number))).collect();
    let mut comparison = Comparison::new(node.iter().map(|number| hash(&id(*number))).collect());
    let mut bytes = 0;
    while let Some(question) = comparison.question() {
        let question = question.encode();
        assert!(question.len() <= MAX_QUESTION_LEN);
        let answer = answer(Question::decode(&question).expect("a question"), &known_ids);
        let answer = serde_json::to_vec(&answer).expect("JSON");
        bytes += question.len() + answer.len();
        comparison.answer(serde_json::from_slice(&answer).expect("an answer")).expect("it comes to an end");
    }
    let (announce, withdraw) = comparison.found();
    let mut new: Vec<_> = node.difference(known).map(|number| hash(&id(*number))).collect();
    new.sort_unstable();
    assert_eq!(announce, new);
    let gone: BTreeSet<_> = known.difference(node).map(|number| id(*number)).collect();
    assert_eq!(withdraw.into_iter().collect::<BTreeSet<_>>(), gone);
    bytes
}

proptest! {
    /// For any two sets, the comparison finds exactly their set difference.
    #[test]
    fn comparison_finds_the_set_difference(
        common in btree_set(0..1_000_000_u32, 0..500),
        node in btree_set(1_000_000..2_000_000_u32, 0..300),
        known in btree_set(2_000_000..3_000_000_u32, 0..300),
    ) {
        compare(&(&common | &node), &(&common | &known));
    }
}

/// More differences than a question has room for are asked for in parts.
#[test]
fn many_differences_are_found_in_parts() {
    compare(&(0..20_000).collect(), &(16_000..32_000).collect());
}

/// Nodes report again the blocks that a server has lost, without a comparison of each block.
#[test]
fn a_server_that_knows_nothing_costs_one_question() {
    assert!(compare(&(0..50_000).collect(), &Ids::new()) < 40_000);
}

/// A node with many blocks, of which one in a hundred was replaced, sends and receives at most 2 % of what reporting all would
/// take.
#[test]
fn differences_take_few_bytes() {
    let (blocks, changed) = (100_000, 500);
    let compared = compare(&(0..blocks).collect(), &(changed..blocks + changed).collect());
    let reported = 2 * changed as usize * report_len(&id(0));
    let all = blocks as usize * report_len(&id(0));
    let percent = 100.0 * (compared + reported) as f64 / all as f64;
    assert!(
        percent < 2.0,
        "{percent:.2} %: {compared} bytes to compare, {reported} to report, {all} for all"
    );
}

#[test]
fn malformed_questions_are_refused() {
    let question = Question { range: 3..=7, sketch: Sketch::new(30) };
    let bytes = question.encode();
    assert_eq!(Question::decode(&bytes), Some(question));
    let backwards = [&bytes[8..16], &bytes[..8], &bytes[16..]].concat();
    for bytes in [&bytes[..0], &bytes[..15], &bytes[..16], &bytes[..20], backwards.as_slice()] {
        assert_eq!(Question::decode(bytes), None);
    }
    for text in ["", "0", "+00000000000000f", "00000000000000000"] {
        assert!(text.parse::<BlockHash>().is_err(), "{text:?}");
    }
}
