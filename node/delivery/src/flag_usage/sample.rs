//! A sample of the users for which this member evaluated flags, to show how many of them a change would affect.
//!
//! The sample has the users with the lowest hashes of their targeting keys, so that frequent users are not more likely to be
//! in it. The hash function has a random key in each process.
//!
//! A context is not used any more after [`KEPT_FOR`]. It is removed when the leader asks for the usage of flags, which is every
//! ten minutes, or earlier by the contexts of other users.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use meridian_domain::flags::effect::{changed_flags, reassignments};
use meridian_domain::flags::{Context, Definitions, FlagSet, KeySource};
use meridian_member::authn::unix_ms;
use meridian_proto::peer;
use serde_json::Value;

/// The maximum number of users in a sample.
const USERS_MAX: usize = 500;
/// The largest context in a sample, in bytes.
const CONTEXT_BYTES_MAX: usize = 2 * 1024;
/// How long a context is used. Together with the time until it is removed, this is less than an hour.
const KEPT_FOR: Duration = Duration::from_mins(45);
/// The time between searches for old contexts in a full sample.
const SEARCH_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Sample {
    hasher: RandomState,
    /// By the hash of the targeting key.
    users: BTreeMap<u64, (Instant, Context)>,
    /// When old contexts were last removed.
    searched: Option<Instant>,
}

impl Sample {
    /// Adds the context of a user, or replaces the earlier one.
    pub fn add(&mut self, context: &Context) {
        let Some(key) = context.targeting_key() else {
            return;
        };
        let hash = self.hasher.hash_one(key);
        // Otherwise, users who are gone would keep their places.
        if self.users.len() >= USERS_MAX
            && self.searched.is_none_or(|searched| searched.elapsed() >= SEARCH_INTERVAL)
        {
            self.forget_old();
        }
        if let Some((seen, known)) = self.users.get_mut(&hash)
            && *known == *context
        {
            *seen = Instant::now();
            return;
        }
        let is_full = self.users.len() >= USERS_MAX;
        let highest = self.users.last_key_value().map(|(hash, _)| *hash);
        if is_full && highest.is_some_and(|highest| hash > highest) {
            return;
        }
        let bytes = context.iter().map(|(name, value)| name.len() + size(value));
        if bytes.sum::<usize>() > CONTEXT_BYTES_MAX {
            return;
        }
        self.users.insert(hash, (Instant::now(), context.clone()));
        if self.users.len() > USERS_MAX {
            self.users.pop_last();
        }
    }

    pub fn forget_old(&mut self) {
        self.forget(KEPT_FOR);
    }

    fn forget(&mut self, kept_for: Duration) {
        self.users.retain(|_, (seen, _)| seen.elapsed() < kept_for);
        self.searched = Some(Instant::now());
    }

    /// The recent contexts.
    pub fn contexts(&mut self) -> Vec<Context> {
        self.forget_old();
        let users = self.users.values();
        users.map(|(_, context)| context.clone()).collect()
    }
}

/// The size of a value in memory, roughly.
fn size(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(elements) => elements.iter().map(|element| size(element) + 16).sum(),
        Value::Object(members) => {
            members.iter().map(|(name, value)| name.len() + size(value) + 32).sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 16,
    }
}

/// Counts the contexts that a change of the definitions moves to another variant. None if the definitions are invalid.
pub fn effect(
    contexts: &[Context],
    before: &[u8],
    after: &[u8],
    keys: KeySource<'_>,
) -> Option<peer::FlagEffectAnswer> {
    let read = |text: &[u8]| {
        let definitions = Definitions::parse(std::str::from_utf8(text).ok()?).ok()?;
        let set = FlagSet::compile_with(&definitions, keys).ok()?;
        Some((definitions, set))
    };
    let (before, flags_before) = read(before)?;
    let (after, flags_after) = read(after)?;
    let changed = changed_flags(&before, &after);
    let now_s = (unix_ms() / 1_000) as i64;
    let mut flags: BTreeMap<&str, u64> = BTreeMap::new();
    for moved in reassignments(&flags_before, &flags_after, changed, contexts, now_s) {
        *flags.entry(moved.flag).or_default() += 1;
    }
    let flags = flags
        .into_iter()
        .map(|(flag, changed)| peer::FlagEffect { flag: flag.to_owned(), changed });
    Some(peer::FlagEffectAnswer { contexts: contexts.len() as u64, flags: flags.collect() })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn a_sample_has_each_user_once_and_a_limited_number_of_them() {
        let mut sample = Sample::default();
        sample.add(&Context::default().with("country", "DE"));
        assert!(sample.contexts().is_empty(), "not a user");
        sample.add(&Context::new("big").with("text", "x".repeat(CONTEXT_BYTES_MAX)));
        assert!(sample.contexts().is_empty());
        for user in 0..2 * USERS_MAX {
            for plan in ["free", "pro"] {
                sample.add(&Context::new(&user.to_string()).with("plan", plan));
            }
        }
        let contexts = sample.contexts();
        assert_eq!(contexts.len(), USERS_MAX);
        assert!(contexts.iter().all(|it| it.get("plan").unwrap() == "pro"));
        sample.forget(Duration::ZERO);
        assert!(sample.users.is_empty() && sample.searched.is_some());
    }

    #[test]
    fn the_effect_of_a_change_is_counted_by_flag() {
        let contexts: Vec<Context> = (0..400).map(|n| Context::new(&n.to_string())).collect();
        let definitions = |percent: u32| {
            let text = r#"{"flags": {"a": {"variants": {"on": true, "off": false}, "default": "off",
                "rules": [{"name": "r", "percent": PERCENT, "serve": "on"}]}}}"#;
            text.replace("PERCENT", &percent.to_string()).into_bytes()
        };
        let found = effect(&contexts, &definitions(10), &definitions(60), &|_| None).unwrap();
        assert_eq!((found.contexts, found.flags.len()), (400, 1));
        assert!((150..250).contains(&found.flags[0].changed), "{found:?}");
        assert_eq!(effect(&contexts, b"{", b"{}", &|_| None), None);
    }
}
