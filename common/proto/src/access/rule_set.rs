//! A set of access rule indices, stored as a bit set.

const WORD_BITS: usize = u64::BITS as usize;

#[derive(Debug, Clone, Default)]
pub(super) struct RuleSet(Vec<u64>);

impl RuleSet {
    pub(super) fn insert(&mut self, rule: usize) {
        self.grow(rule / WORD_BITS + 1);
        self.0[rule / WORD_BITS] |= 1 << (rule % WORD_BITS);
    }

    pub(super) fn union(mut self, other: &Self) -> Self {
        self.grow(other.0.len());
        for (word, more) in self.0.iter_mut().zip(&other.0) {
            *word |= more;
        }
        self
    }

    pub(super) fn word(&self, index: usize) -> u64 {
        self.0.get(index).copied().unwrap_or(0)
    }

    /// The numbers that are also in another set, of which `mask` gives each word.
    pub(super) fn masked(&self, mask: impl Fn(usize) -> u64) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().filter(|(_, word)| **word != 0).flat_map(move |(index, word)| {
            let mut rest: u64 = word & mask(index);
            std::iter::from_fn(move || {
                let bit = rest.trailing_zeros() as usize;
                rest &= rest.checked_sub(1)?;
                Some(index * WORD_BITS + bit)
            })
        })
    }

    fn grow(&mut self, words: usize) {
        self.0.resize(words.max(self.0.len()), 0);
    }
}

impl FromIterator<usize> for RuleSet {
    fn from_iter<I: IntoIterator<Item = usize>>(rules: I) -> Self {
        let mut set = Self::default();
        for rule in rules {
            set.insert(rule);
        }
        set
    }
}
