//! Break-glass shares: create, combine and verify.
//!
//! ```text
//!   mrg_<tenant>_<generation>_<needed>_<share><sum>
//!       ---- hexadecimal ------------   66     8   hexadecimal digits: index and value (33 bytes), checksum
//! ```
//!
//! Shamir's secret sharing over bytes (crate `blahaj`): fewer shares than required reveal nothing about the secret.
//! Only a hash of the secret is stored, which has 256 random bits. Each share contains its set, so an error message can
//! name the wrong share. The checksum distinguishes a typing error from a share of another set.

use blahaj::{Share, Sharks};
use meridian_store::access::shares::{BreakGlassShares, InvalidShares, SHARES_MAX};
use meridian_store::hex::hex;
use meridian_store::name::TenantId;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::session::from_hex;

/// Prefix of a share.
const PREFIX: &str = "mrg";
/// Size of the secret in bytes.
const SECRET_BYTES: usize = 32;
/// Size of a share in bytes: its index and one value per byte of the secret.
const SHARE_BYTES: usize = SECRET_BYTES + 1;

/// New shares. Their texts are returned once and not stored.
pub struct NewShares {
    /// The stored data.
    pub record: BreakGlassShares,
    /// One share per person.
    pub texts: Vec<String>,
}

/// Creates shares of a new secret for a tenant whose last set has the number `generation`.
pub fn make(tenant: TenantId, generation: u64, threshold: u8, made: u8) -> NewShares {
    let secret: [u8; SECRET_BYTES] = rand::random();
    let generation = generation + 1;
    let dealer = Sharks(threshold).dealer(&secret);
    let text = |share: Share| {
        let tenant = tenant.0;
        let mut text = format!("{PREFIX}_{tenant:x}_{generation:x}_{threshold:x}_");
        text.push_str(&hex(Vec::from(&share)));
        let sum = checksum(text.as_bytes());
        text.push_str(&hex(sum));
        text
    };
    NewShares {
        texts: dealer.take(usize::from(made)).map(text).collect(),
        record: BreakGlassShares {
            threshold,
            total: made,
            generation,
            secret_hash: check(&secret),
        },
    }
}

/// Combines shares. Returns their tenant and the secret, which the caller must verify with [`matches()`].
pub fn combine(texts: &[String]) -> Result<(TenantId, [u8; SECRET_BYTES]), InvalidShares> {
    if texts.len() > usize::from(SHARES_MAX) {
        return Err(InvalidShares::Stranger(usize::from(SHARES_MAX) + 1));
    }
    let mut shares: Vec<([u8; SHARE_BYTES], Share)> = vec![];
    let mut set = None;
    for (number, text) in (1..).zip(texts) {
        let mistyped = InvalidShares::Mistyped(number);
        let (share_set, bytes) = read(text.trim()).ok_or(mistyped)?;
        let share = Share::try_from(&bytes[..]).map_err(|_| mistyped)?;
        let duplicate = shares.iter().any(|(other, _)| other.first() == bytes.first());
        if duplicate || *set.get_or_insert(share_set) != share_set {
            return Err(InvalidShares::Stranger(number));
        }
        shares.push((bytes, share));
    }
    let given = shares.len();
    let Some((tenant, _, threshold)) = set.filter(|(_, _, threshold)| given >= *threshold) else {
        let threshold = set.map_or(2, |(_, _, threshold)| threshold);
        return Err(InvalidShares::TooFew { threshold, given });
    };
    let few = InvalidShares::TooFew { threshold, given };
    let sharks = Sharks(u8::try_from(threshold).map_err(|_| few)?);
    let recovered = sharks.recover(shares.iter().map(|(_, share)| share));
    let secret = recovered.ok().and_then(|recovered| recovered.try_into().ok());
    Ok((tenant, secret.ok_or(few)?))
}

/// Whether this is the secret with the stored hash. Takes constant time.
pub fn matches(stored: &BreakGlassShares, secret: &[u8; SECRET_BYTES]) -> bool {
    check(secret).ct_eq(&stored.secret_hash).into()
}

type Set = (TenantId, u64, usize);

fn read(text: &str) -> Option<(Set, [u8; SHARE_BYTES])> {
    let (head, digits) = text.as_bytes().split_last_chunk::<8>()?;
    if from_hex::<4>(digits)? != checksum(head) {
        return None;
    }
    let mut parts = std::str::from_utf8(head).ok()?.split('_');
    if parts.next()? != PREFIX {
        return None;
    }
    let tenant = u32::from_str_radix(parts.next()?, 16).ok()?;
    let generation = u64::from_str_radix(parts.next()?, 16).ok()?;
    let threshold = usize::from_str_radix(parts.next()?, 16).ok()?;
    let bytes = from_hex(parts.next()?.as_bytes())?;
    let is_valid = parts.next().is_none() && (2..=usize::from(SHARES_MAX)).contains(&threshold);
    is_valid.then_some(((TenantId(tenant), generation, threshold), bytes))
}

fn check(secret: &[u8; SECRET_BYTES]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(b"meridian break-glass\0");
    hash.update(secret);
    hash.finalize().into()
}

fn checksum(text: &[u8]) -> [u8; 4] {
    let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(text).into();
    [a, b, c, d]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const T: TenantId = TenantId(26);

    proptest! {
        #[test]
        fn exactly_threshold_shares_are_required(
            (threshold, made, given) in (2u8..=10)
                .prop_flat_map(|made| (2..=made, Just(made)))
                .prop_flat_map(|(threshold, made)| {
                    let places: Vec<usize> = (0..usize::from(made)).collect();
                    (Just(threshold), Just(made), subsequence(places, 0..=usize::from(made)))
                }),
        ) {
            let NewShares { record, texts } = make(T, 4, threshold, made);
            prop_assert_eq!((record.generation, texts.len()), (5, usize::from(made)));
            let given: Vec<String> = given.iter().map(|place| texts[*place].clone()).collect();
            match combine(&given) {
                Ok((tenant, secret)) => {
                    prop_assert!(given.len() >= usize::from(threshold));
                    prop_assert_eq!(tenant, T);
                    prop_assert!(matches(&record, &secret));
                }
                Err(_) => prop_assert!(given.len() < usize::from(threshold)),
            }
        }
    }

    #[test]
    fn shares_that_do_not_match_are_named() {
        let (one, other) = (make(T, 0, 2, 3), make(T, 1, 2, 3));
        let pair = |a: &str, b: &str| vec![a.to_owned(), b.to_owned()];
        let (a, b) = (&one.texts[0], &one.texts[1]);
        assert_eq!(combine(&pair(a, a)).unwrap_err(), InvalidShares::Stranger(2));
        let stranger = combine(&pair(a, &other.texts[1]));
        assert_eq!(stranger.unwrap_err(), InvalidShares::Stranger(2));
        assert_eq!(combine(&pair("", b)).unwrap_err(), InvalidShares::Mistyped(1));
        let few = InvalidShares::TooFew { threshold: 2, given: 1 };
        assert_eq!(combine(std::slice::from_ref(a)).unwrap_err(), few);
        // Two sets with the same generation can be combined, but the result is not a valid secret.
        let same = make(T, 0, 2, 3);
        if let Ok((_, secret)) = combine(&pair(a, &same.texts[1])) {
            assert!(!matches(&one.record, &secret) && !matches(&same.record, &secret));
        }
    }

    #[test]
    fn every_changed_byte_of_a_share_is_detected() {
        let text = make(T, 0, 2, 2).texts.remove(0);
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            let Ok(changed) = String::from_utf8(bytes) else {
                continue;
            };
            assert_eq!(combine(&[changed]).unwrap_err(), InvalidShares::Mistyped(1), "{at}");
        }
    }
}
