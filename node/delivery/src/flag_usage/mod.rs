//! Evaluations of feature flags on this member: counts, and a sample of contexts.
//!
//! ```text
//!   compiled flags --counters--.
//!   reports of programs --------+--> counts --leader asks--> batch --> row of the tenant
//!   contexts of requests ----------> sample --> how many users a change would move            [`sample`]
//! ```
//!
//! `service::flag_usage` stores and shows the counts.
//!
//! Counts are in memory until the leader has stored them, so a member that stops loses those of the last minutes. Contexts are
//! only ever in the memory of the member that evaluated them.
//!
//! Limits: [`SETS_MAX`] applications and environments on one member, [`TENANT_SETS_MAX`] of one tenant. Others are not
//! counted.

pub mod sample;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::flag_usage::{Counts, FlagSetName};
use meridian_domain::flags::FlagSet;
use meridian_domain::flags::usage::Counters;
use meridian_domain::name::TenantId;
use meridian_domain::segment;
use meridian_member::authn::unix_ms;
use meridian_proto::peer;
use meridian_raft::Unavailable;
use meridian_storage::store::Store;
use parking_lot::Mutex;
use prost::Message as _;

use self::sample::Sample;

/// The peer method that returns evaluations: [`peer::FlagUsageQuestion`] to [`peer::FlagUsageAnswer`].
pub const ASK_USAGE: u16 = 60;
/// The peer method that returns the effect of a change: [`peer::FlagEffectQuestion`] to [`peer::FlagEffectAnswer`].
pub const ASK_EFFECT: u16 = 61;

/// The maximum number of applications and environments that are counted on one member.
const SETS_MAX: usize = 1_024;
/// The maximum number of them that belong to one tenant.
const TENANT_SETS_MAX: usize = 64;
/// The size of a batch after which it ends, in bytes: half of what members accept from each other.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

type SetKey = (TenantId, FlagSetName);

pub struct FlagUsage {
    /// The random number of this process.
    incarnation: u64,
    content: Mutex<Content>,
}

impl Default for FlagUsage {
    fn default() -> Self {
        Self { incarnation: rand::random(), content: Mutex::default() }
    }
}

#[derive(Default)]
struct Content {
    sets: HashMap<SetKey, UsedSet>,
    /// The last batch, which may not be stored yet.
    batch: HashMap<SetKey, Counts>,
    number: u64,
}

/// The flags of an application in an environment.
#[derive(Default)]
struct UsedSet {
    /// Those of the present definitions, and of earlier ones that are still in use.
    counters: Vec<Arc<Counters>>,
    counts: Counts,
    sample: Arc<Mutex<Sample>>,
}

impl UsedSet {
    /// Takes what the counters have counted since the last call.
    fn collect(&mut self) {
        let now_ms = unix_ms();
        let counts = &mut self.counts;
        self.counters.retain(|counters| {
            // Before counting, so that the last evaluations are not lost.
            let is_used = Arc::strong_count(counters) > 1;
            for counted in counters.take() {
                let variant = counted.variant.unwrap_or_default();
                counts.add(counted.flag, variant, counted.count, now_ms);
            }
            if counters.take_all() > 0 {
                counts.add_all(now_ms);
            }
            is_used
        });
        self.sample.lock().forget_old();
    }
}

impl Content {
    /// The set, unless there are too many.
    fn set(&mut self, key: SetKey) -> Option<&mut UsedSet> {
        if !self.sets.contains_key(&key) {
            let of_tenant = self.sets.keys().filter(|(tenant, _)| *tenant == key.0);
            if self.sets.len() >= SETS_MAX || of_tenant.count() >= TENANT_SETS_MAX {
                return None;
            }
        }
        Some(self.sets.entry(key).or_default())
    }
}

impl FlagUsage {
    /// Counts the evaluations of newly compiled flags, and samples their contexts.
    pub fn follow(&self, tenant: TenantId, name: FlagSetName, flags: &FlagSet) {
        let mut content = self.content.lock();
        if let Some(set) = content.set((tenant, name)) {
            set.collect();
            set.counters.push(Arc::clone(flags.counters()));
            let sample = Arc::clone(&set.sample);
            flags.observe(move |context| sample.lock().add(context));
        }
    }

    /// Adds evaluations that a program has reported.
    pub fn report(&self, tenant: TenantId, name: FlagSetName, counts: &Counts) {
        if let Some(set) = self.content.lock().set((tenant, name)) {
            set.counts.merge(counts);
        }
    }

    /// Answers a question of another member about evaluations.
    pub fn answer_usage(&self, member: u64, question: Bytes) -> Result<Bytes, Unavailable> {
        let question =
            peer::FlagUsageQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
        let mut content = self.content.lock();
        let answer = match &question.only {
            Some(only) => {
                let key = read_set(only).ok_or(Unavailable::NotCapable)?;
                let later = content.sets.get_mut(&key).map(|set| {
                    set.collect();
                    write_set(&key, &set.counts)
                });
                let sets = content.batch.get(&key);
                peer::FlagUsageAnswer {
                    sets: sets.map(|counts| write_set(&key, counts)).into_iter().collect(),
                    later,
                    ..peer::FlagUsageAnswer::default()
                }
            }
            None => {
                let mut stored = question.stored.iter();
                let is_stored = stored.any(|batch| {
                    batch.incarnation == self.incarnation && batch.number >= content.number
                });
                if is_stored || content.batch.is_empty() {
                    content.next_batch();
                }
                let sets = content.batch.iter();
                peer::FlagUsageAnswer {
                    sets: sets.map(|(key, counts)| write_set(key, counts)).collect(),
                    ..peer::FlagUsageAnswer::default()
                }
            }
        };
        let batch =
            Some(peer::FlagUsageBatch { incarnation: self.incarnation, number: content.number });
        let answer = peer::FlagUsageAnswer { member, batch, ..answer };
        Ok(answer.encode_to_vec().into())
    }

    /// Answers a question of another member about the effect of a change. `store` has the stored keys of segments.
    pub fn answer_effect(&self, question: Bytes, store: &Store) -> Result<Bytes, Unavailable> {
        let question =
            peer::FlagEffectQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
        let set = peer::FlagUsageSet {
            tenant: question.tenant,
            application: question.application,
            environment: question.environment,
            ..peer::FlagUsageSet::default()
        };
        let key = read_set(&set).ok_or(Unavailable::NotCapable)?;
        let contexts = {
            let mut content = self.content.lock();
            let set = content.sets.get_mut(&key);
            set.map(|set| set.sample.lock().contexts()).unwrap_or_default()
        };
        let tenant = store.tenant(key.0).ok_or(Unavailable::NotCapable)?;
        let keys = segment::source(tenant.view());
        let effect = meridian_member::threads::at_low_priority(|| {
            sample::effect(&contexts, &question.before, &question.after, &keys)
        });
        Ok(effect.unwrap_or_default().encode_to_vec().into())
    }
}

impl Content {
    /// Begins the next batch with the counts of all sets. What does not fit follows in the batch after it.
    fn next_batch(&mut self) {
        self.batch.clear();
        let mut bytes = 0;
        for (key, set) in &mut self.sets {
            set.collect();
            if set.counts.is_empty() || bytes > BATCH_BYTES {
                continue;
            }
            let counts = std::mem::take(&mut set.counts);
            bytes += counts.encode().len();
            self.batch.insert(key.clone(), counts);
        }
        if !self.batch.is_empty() {
            self.number += 1;
        }
        self.sets.retain(|_, set| !set.counters.is_empty() || !set.counts.is_empty());
    }
}

fn write_set((tenant, name): &SetKey, counts: &Counts) -> peer::FlagUsageSet {
    let environment = name.environment.as_ref();
    peer::FlagUsageSet {
        tenant: tenant.0,
        application: name.application.to_string(),
        environment: environment.map(ToString::to_string).unwrap_or_default(),
        counts: counts.encode(),
        first_unix_ms: counts.first_ms,
    }
}

/// None if another version wrote it in a way that this one does not understand.
pub fn read_set(set: &peer::FlagUsageSet) -> Option<SetKey> {
    let environment = match set.environment.as_str() {
        "" => None,
        name => Some(Environment::new(name).ok()?),
    };
    let name = FlagSetName { application: Application::new(&set.application).ok()?, environment };
    Some((TenantId(set.tenant), name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_domain::flags::{Context, Definitions};

    use super::*;

    fn ask(usage: &FlagUsage, question: &peer::FlagUsageQuestion) -> peer::FlagUsageAnswer {
        let answer = usage.answer_usage(7, question.encode_to_vec().into());
        peer::FlagUsageAnswer::decode(answer.unwrap()).unwrap()
    }

    fn evaluations(sets: &[peer::FlagUsageSet]) -> u64 {
        let counts = sets.iter().map(|set| Counts::decode(&set.counts, set.first_unix_ms).unwrap());
        let flags = counts.flat_map(|counts| counts.flags.into_values());
        flags.flat_map(|flag| flag.variants.into_values()).sum()
    }

    #[test]
    fn a_batch_stays_until_it_is_stored_and_nothing_is_counted_twice() {
        let usage = FlagUsage::default();
        let name = FlagSetName {
            application: Application::new("shop").unwrap(),
            environment: Environment::new("prod").ok(),
        };
        let definitions = r#"{"flags": {"a": {"variants": {"on": true}, "default": "on"}}}"#;
        let flags = FlagSet::compile(&Definitions::parse(definitions).unwrap()).unwrap();
        usage.follow(TenantId(1), name, &flags);
        let evaluate = |times: usize| {
            for _ in 0..times {
                flags.evaluate("a", &Context::default(), 0).unwrap();
            }
        };
        evaluate(3);
        let next = peer::FlagUsageQuestion::default();
        let first = ask(&usage, &next);
        assert_eq!((first.member, evaluations(&first.sets)), (7, 3));
        evaluate(2);
        assert_eq!(evaluations(&ask(&usage, &next).sets), 3, "the same batch");
        let only = peer::FlagUsageQuestion { only: Some(first.sets[0].clone()), ..next };
        let live = ask(&usage, &only);
        assert_eq!(evaluations(&live.sets), 3);
        assert_eq!(evaluations(&live.later.into_iter().collect::<Vec<_>>()), 2);
        drop(flags);
        let stored =
            peer::FlagUsageQuestion { stored: first.batch.into_iter().collect(), only: None };
        let second = ask(&usage, &stored);
        assert_eq!(evaluations(&second.sets), 2);
        assert_eq!(second.batch.unwrap().number, 2);
    }

    #[test]
    fn a_tenant_has_a_limited_number_of_sets() {
        let usage = FlagUsage::default();
        let mut counts = Counts::default();
        counts.add("a", "on", 1, 1);
        for application in 0..TENANT_SETS_MAX + 5 {
            let name = FlagSetName {
                application: Application::new(&format!("a{application}")).unwrap(),
                environment: None,
            };
            usage.report(TenantId(1), name, &counts);
        }
        assert_eq!(usage.content.lock().sets.len(), TENANT_SETS_MAX);
    }
}
