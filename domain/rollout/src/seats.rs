//! The instances that the leader has chosen for a step with a percentage.
//!
//! A seat is a fingerprint of an instance's name, so 5,000 seats need 20 KB whatever the names
//! are. They are kept sorted and encoded, because members read them for every stream and report.

use bytes::Bytes;

/// The maximum number of seats of a step.
pub const SEATS_MAX: u64 = 50_000;

/// The fingerprint of a name. Its order is random, and differs between rollouts.
pub type Seat = [u8; 4];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seats(pub(crate) Bytes);

impl Seats {
    fn all(&self) -> &[Seat] {
        self.0.as_chunks().0
    }

    pub fn count(&self) -> u64 {
        self.all().len() as u64
    }

    pub fn contains(&self, seat: Seat) -> bool {
        self.all().binary_search(&seat).is_ok()
    }

    pub fn iter(&self) -> impl Iterator<Item = Seat> {
        self.all().iter().copied()
    }
}

impl FromIterator<Seat> for Seats {
    fn from_iter<I: IntoIterator<Item = Seat>>(seats: I) -> Self {
        let mut seats: Vec<Seat> = seats.into_iter().collect();
        seats.sort_unstable();
        seats.dedup();
        Self(seats.into_flattened().into())
    }
}

/// The seat that an instance would have in a rollout.
pub fn seat(rollout: &str, instance: &str) -> Seat {
    (fingerprint(rollout, instance) as u32).to_be_bytes()
}

/// FNV-1a of two names, with the finaliser of MurmurHash3 so that similar names spread evenly.
pub fn fingerprint(first: &str, second: &str) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for part in [first, "/", second] {
        for byte in part.as_bytes() {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seats are stored, so other fingerprints would move values to other instances in an upgrade.
    #[test]
    fn fingerprints_never_change() {
        assert_eq!(fingerprint("sale", "web-1"), 0x4a86_6872_bb5a_598f);
    }

    #[test]
    fn seats_hold_exactly_their_instances() {
        let of = |number: u32| seat("sale", &format!("web-{number}"));
        let seats: Seats = (0..10_000).step_by(2).map(of).collect();
        assert_eq!((seats.count(), seats.0.len()), (5_000, 20_000));
        assert!((0..10_000).all(|number| seats.contains(of(number)) == (number % 2 == 0)));
    }
}
