//! Ordering of DNS SRV targets by priority and weight (RFC 2782).

/// Scales weights, so that a target of weight 0 is drawn hardly ever beside others, but not never.
const WEIGHT_SCALE: u64 = 256;

/// The priority and weight of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Targets of a lower number are tried first.
    pub priority: u16,
    /// Among targets of one priority: how likely this one comes before the others.
    pub weight: u16,
}

impl Default for Rank {
    /// The rank of a target among equals.
    fn default() -> Self {
        Self { priority: 0, weight: 1 }
    }
}

/// The index of the target to try next: one of the lowest priority number, drawn by weight. `None` if there is no
/// target. `random` gives 64 random bits, and is called only if there is a choice.
pub fn draw(ranks: &[Rank], random: impl FnOnce() -> u64) -> Option<usize> {
    let priority = ranks.iter().map(|rank| rank.priority).min()?;
    let weight = |rank: &Rank| u64::from(rank.weight) * WEIGHT_SCALE + 1;
    let equals: Vec<(usize, u64)> = ranks
        .iter()
        .enumerate()
        .filter(|(_, rank)| rank.priority == priority)
        .map(|(index, rank)| (index, weight(rank)))
        .collect();
    let total: u64 = equals.iter().map(|(_, weight)| weight).sum();
    let mut drawn = if equals.len() > 1 { random() % total } else { 0 };
    for (index, weight) in equals {
        if drawn < weight {
            return Some(index);
        }
        drawn -= weight;
    }
    None
}

/// All targets in the order in which they are to be tried.
pub fn order<T>(mut targets: Vec<T>, rank: impl Fn(&T) -> Rank, mut random: impl FnMut() -> u64) -> Vec<T> {
    let mut ranks: Vec<Rank> = targets.iter().map(rank).collect();
    let mut ordered = Vec::with_capacity(targets.len());
    while let Some(next) = draw(&ranks, &mut random) {
        ranks.remove(next);
        ordered.push(targets.remove(next));
    }
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rank(priority: u16, weight: u16) -> Rank {
        Rank { priority, weight }
    }

    #[test]
    fn priorities_come_first_and_all_targets_are_there() {
        let ranks = vec![rank(20, 9), rank(10, 0), rank(0, 0), rank(10, 1)];
        for random in 0..600 {
            let ordered = order(ranks.clone(), |rank| *rank, || random);
            let priorities: Vec<u16> = ordered.iter().map(|rank| rank.priority).collect();
            assert_eq!(priorities, [0, 10, 10, 20]);
        }
        assert_eq!(draw(&[], || 0), None);
        assert_eq!(draw(&[rank(1, 0)], || unreachable!("there is no choice")), Some(0));
    }

    /// Each value that the generator may give is tried once, so the counts are exact.
    #[test]
    fn targets_are_drawn_by_weight() {
        let ranks = [rank(1, 3), rank(2, 60_000), rank(1, 0), rank(1, 1)];
        let mut drawn = [0; 4];
        for random in 0..4 * WEIGHT_SCALE + 3 {
            drawn[draw(&ranks, || random).unwrap()] += 1;
        }
        assert_eq!(drawn, [3 * WEIGHT_SCALE + 1, 0, 1, WEIGHT_SCALE + 1]);
    }
}
