//! Which streams of a tenant wait for which rows.
//!
//! ```text
//!   written key --each of its prefixes--> index --> subscription --if it applies--> streams
//! ```
//!
//! All streams of a subject share one subscription. While it exists, no write that was routed
//! after its revision has concerned it. A stream has at most one for each of its subjects.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::{Place, Target};
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::config::reader::ReadSet;
use meridian_domain::config::stop::Switch;
use meridian_domain::revision::Revision;
use meridian_domain::secret::SecretName;
use tokio::sync::Notify;

use crate::audience::Topic;

/// The index ignores the rest of a key, which limits the look-ups for a write.
const INDEXED_BYTES_MAX: usize = 128;

/// What streams follow. At the same revision, equal subjects read the same rows.
#[derive(Debug, PartialEq, Eq, Hash)]
pub enum Subject {
    Document(Topic),
    Secret(SecretName),
    Manifest(Application, Target),
    /// The whole configuration.
    All,
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// The revision of the last write that was routed.
    routed: Revision,
    /// The last number of a stream or a subscription.
    number: u64,
    streams: HashMap<u64, Arc<Notify>>,
    numbers: HashMap<Arc<Subject>, u64>,
    entries: HashMap<u64, Subscription>,
    /// The hash of a key or prefix, and a subscription that has read it.
    index: Pairs,
    /// A subscription and a stream that has it.
    by_subscription: Pairs,
    /// The same pairs in reverse.
    by_stream: Pairs,
}

type Pairs = BTreeSet<(u64, u64)>;

struct Subscription {
    subject: Arc<Subject>,
    /// `None`: all rows.
    reads: Option<Arc<ReadSet>>,
    revision: Revision,
}

impl Subscriptions {
    pub fn add_stream(&mut self, notify: Arc<Notify>) -> u64 {
        self.number += 1;
        self.streams.insert(self.number, notify);
        self.number
    }

    pub fn remove_stream(&mut self, stream: u64) {
        self.streams.remove(&stream);
        while let Some(number) = pop_partner(&mut self.by_stream, stream) {
            self.by_subscription.remove(&(number, stream));
            if partners(&self.by_subscription, number).next().is_none() {
                self.end(number);
            }
        }
    }

    pub fn add(
        &mut self,
        stream: u64,
        subject: Subject,
        reads: Option<&Arc<ReadSet>>,
        revision: Revision,
    ) {
        // A write after the view of the stream may have been routed already.
        let known = self.numbers.get(&subject).copied();
        let entry = known.and_then(|number| self.entries.get(&number));
        if revision < entry.map_or(self.routed, |entry| entry.revision) {
            self.wake(stream);
            return;
        }

        let number = known.unwrap_or_else(|| {
            let reads = reads.filter(|reads| reads.keys().is_some()).cloned();
            self.insert(Subscription { subject: Arc::new(subject), reads, revision })
        });
        self.by_subscription.insert((number, stream));
        self.by_stream.insert((stream, number));
    }

    fn insert(&mut self, entry: Subscription) -> u64 {
        self.number += 1;
        self.index.extend(entry.hashes().map(|hash| (hash, self.number)));
        self.numbers.insert(Arc::clone(&entry.subject), self.number);
        self.entries.insert(self.number, entry);
        self.number
    }

    /// Routes the keys that were written up to a revision.
    pub fn wake_readers(&mut self, keys: &BTreeSet<&[u8]>, revision: Revision) {
        self.routed = self.routed.max(revision);
        for key in keys {
            let (decoded, key) = (Key::decode(key), Bytes::copy_from_slice(key));
            let prefixes = (0..=INDEXED_BYTES_MAX).map_while(|length| key.get(..length));
            let readers = prefixes.flat_map(|prefix| partners(&self.index, hash(prefix)));
            let concerned = readers.filter(|number| {
                self.entries.get(number).is_some_and(|entry| {
                    entry.revision < revision && entry.depends_on(&key, decoded.as_ref())
                })
            });
            for number in concerned.collect::<Vec<_>>() {
                self.end(number);
            }
        }
    }

    /// Routes writes up to a revision that concern the selected subjects.
    pub fn wake_subjects(&mut self, is_selected: impl Fn(&Subject) -> bool, revision: Revision) {
        self.routed = self.routed.max(revision);
        let selected = self.entries.iter().filter(|(_, entry)| is_selected(&entry.subject));
        for number in selected.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.end(number);
        }
    }

    /// Removes a subscription and wakes its streams.
    fn end(&mut self, number: u64) {
        let Some(entry) = self.entries.remove(&number) else { return };
        self.numbers.remove(&entry.subject);
        for hash in entry.hashes() {
            self.index.remove(&(hash, number));
        }

        while let Some(stream) = pop_partner(&mut self.by_subscription, number) {
            self.by_stream.remove(&(stream, number));
            self.wake(stream);
        }
    }

    fn wake(&self, stream: u64) {
        if let Some(notify) = self.streams.get(&stream) {
            notify.notify_one();
        }
    }
}

impl Subscription {
    fn hashes(&self) -> impl Iterator<Item = u64> {
        let keys = self.reads.as_deref().and_then(ReadSet::keys).into_iter().flatten();
        keys.map(|key| hash(key)).chain(self.reads.is_none().then(|| hash(&[])))
    }

    /// Layers and secrets are read for all targets at once, but those of others have no effect.
    fn depends_on(&self, key: &Bytes, decoded: Option<&Key>) -> bool {
        let Some(reads) = &self.reads else { return true };

        // A target inherits only from environments whose rows were read for it.
        let inherits =
            |name: &Environment| reads.contains(&Key::Environment(name.clone()).encode());
        let applies = match (decoded, &*self.subject) {
            // Not for documents: a placeholder is literal only while no environment has its secret.
            (Some(Key::Secret(name)), Subject::Secret(_)) => {
                name.environment.as_ref().is_none_or(inherits)
            }
            (
                Some(Key::Content(layer) | Key::Binding(layer) | Key::Switch(Switch { layer, .. })),
                Subject::Document(topic),
            ) => match &layer.place {
                Place::Defaults | Place::Profile(_) => true,
                Place::Environment(name) => inherits(name),
                Place::Region(name) => topic.target.region.as_ref() == Some(name),
                Place::Labels(labels) => labels.matches(&topic.target.labels),
            },
            _ => true,
        };
        applies && reads.contains(key)
    }
}

fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key.get(..INDEXED_BYTES_MAX).unwrap_or(key));
    hasher.finish()
}

fn partners(pairs: &Pairs, first: u64) -> impl Iterator<Item = u64> {
    pairs.range((first, 0)..=(first, u64::MAX)).map(|(_, second)| *second)
}

fn pop_partner(pairs: &mut Pairs, first: u64) -> Option<u64> {
    let second = partners(pairs, first).next()?;
    pairs.remove(&(first, second));
    Some(second)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_write_between_view_and_subscription_is_not_missed() {
        let (mut all, notify) = (Subscriptions::default(), Arc::<Notify>::default());
        let stream = all.add_stream(Arc::clone(&notify));
        all.wake_readers(&BTreeSet::from([b"eprod".as_slice()]), 5);
        for (revision, is_woken) in [(4, true), (5, false), (4, true), (6, false)] {
            all.add(stream, Subject::All, None, revision);
            assert_eq!(notify.notified().now_or_never().is_some(), is_woken, "{revision}");
        }

        all.remove_stream(stream);
        assert!(all.entries.is_empty() && all.index.is_empty() && all.by_subscription.is_empty());
    }
}
