//! The choice of the next leader.

use std::cmp::Reverse;

use crate::membership::lag::LAG_MAX;

/// A voter that may lead next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub id: u64,
    /// The last entry that it has confirmed.
    pub matched: u64,
    /// The position of its region in the order of preference; the first one is preferred.
    pub rank: u32,
    /// Whether it should lead: see [`crate::suitability`].
    pub is_suitable: bool,
}

/// The suitable candidate in the most preferred region, and of these the one with the longest log. One that is not suitable
/// is better than none. Candidates whose log is much shorter than the longest one are left out: all writes would wait until
/// they have caught up.
pub fn choose(candidates: &[Candidate]) -> Option<u64> {
    let longest = candidates.iter().map(|candidate| candidate.matched).max()?;
    candidates
        .iter()
        .filter(|candidate| longest - candidate.matched <= LAG_MAX)
        .min_by_key(|candidate| {
            (!candidate.is_suitable, candidate.rank, Reverse(candidate.matched), candidate.id)
        })
        .map(|candidate| candidate.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_counts_first_then_the_log() {
        let candidate = |id, matched, rank| Candidate { id, matched, rank, is_suitable: true };
        let near = [candidate(1, 4_990, 1), candidate(2, 5_000, 1)];
        assert_eq!(choose(&near), Some(2));
        let preferred = candidate(3, 4_000, 0);
        assert_eq!(choose(&[near[0], near[1], preferred]), Some(3));
        let lagging = candidate(3, 3_999, 0);
        assert_eq!(choose(&[near[0], near[1], lagging]), Some(2));
        assert_eq!(choose(&[]), None);
        let unsuitable = Candidate { is_suitable: false, ..preferred };
        assert_eq!(choose(&[near[0], unsuitable]), Some(1));
        assert_eq!(choose(&[unsuitable]), Some(3));
    }
}
