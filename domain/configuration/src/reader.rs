//! Reading the rows of one view. A [`RowReader`] caches rows and tracks everything it has read.
//!
//! A plan is valid as long as no row that it has read has changed. The reader converts its reads to comparisons:
//!
//! ```text
//!   get(key)       the key was last written at revision r, or does not exist (0)
//!   scan(prefix)   the same for each key that was found, and no key with the prefix was written after this view
//!   peek(prefix)   no key with the prefix was written after this view; or no comparison at all
//! ```
//!
//! Therefore a change only conflicts with changes of rows that it depends on; changes of unrelated documents do not
//! conflict. Only if these comparisons would not fit into a request, the change depends on all documents of the tenant
//! ([`RowReader::preconditions`]). A [`ReadSet`] checks on a later view whether the same rows are unchanged: then results that were computed
//! from them are still valid. [`Draft`] overlays a reader with the rows of a change, so that the future state can be
//! read like the present one.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Operand, Relation};
use meridian_core::view::View;

use crate::key::{self, Key, RowKind};
use crate::name::Document;
use crate::rejection::{ChangeLimit, ConfigRejection};
use crate::row::{ChangedRow, Row, RowState, WriteStamp, has_placeholder};
use crate::source::{Content, Source};
use crate::value::Value;

/// The memory for a row or a prefix that a reader remembers, without the state of the row, in bytes.
const ROW_BYTES: usize = 384;
/// The maximum size of the keys in comparisons of single rows and prefixes, in bytes. Most of a request remains for the change.
const GUARD_KEY_BYTES_MAX: usize = 256 << 10;
/// The kinds of rows of which a change can read very many, and that are only removed together with a new record of the history.
const RECORDED: [RowKind; 8] = [
    RowKind::LayerState,
    RowKind::Switch,
    RowKind::Application,
    RowKind::Binding,
    RowKind::Content,
    RowKind::Reference,
    RowKind::Schema,
    RowKind::SchemaVersion,
];

/// From this size on, the content of a draft is kept for the row that it will become, in bytes.
const DRAFT_KEPT_BYTES_MIN: usize = 64 << 10;

/// A decoded row with its revision.
#[derive(Debug)]
pub struct DecodedRow {
    /// The revision that wrote the row; zero in a draft.
    pub revision: Revision,
    pub row: Row,
    content: OnceLock<Result<Arc<Value>, ConfigRejection>>,
    has_placeholder: OnceLock<bool>,
    has_source: OnceLock<bool>,
}

impl DecodedRow {
    pub fn new(revision: Revision, row: Row) -> Arc<Self> {
        let (content, has_placeholder, has_source) = Default::default();
        Arc::new(Self { revision, row, content, has_placeholder, has_source })
    }

    /// Decodes the state.
    pub fn state<S: RowState>(&self) -> Result<S, ConfigRejection> {
        S::decode(&self.row.state)
    }

    /// The revision of the write that is described by the first stamp. A record of history keeps it if it is rewritten.
    pub fn written_at(&self) -> Revision {
        let stamped = self.row.stamps.first().map_or(0, |stamp| stamp.revision);
        if stamped > 0 { stamped } else { self.revision }
    }

    /// The first stamp, for a new row that replaces this one without a change that users made.
    pub fn kept_stamp(&self) -> Option<WriteStamp> {
        let stamp = self.row.stamps.first()?;
        Some(WriteStamp { revision: self.written_at(), ..stamp.clone() })
    }

    /// The content of a layer. It is decoded only once.
    pub fn content(&self) -> Result<Arc<Value>, ConfigRejection> {
        let decode = || Value::decode(&self.row.state).map(Arc::new);
        self.content.get_or_init(decode).clone()
    }

    /// The file from which the content of a layer was read, if it is stored.
    pub fn source(&self) -> Result<Option<Source>, ConfigRejection> {
        if !self.has_source() {
            return Ok(None);
        }
        Content::source_in(&self.row.state, &*self.content()?)
    }

    pub(crate) fn has_source(&self) -> bool {
        *self.has_source.get_or_init(|| self.row.state.contains(&0))
    }

    /// Whether a text of the content contains `${`: only then it can refer to documents or secrets. Many effective documents
    /// share a layer, so its text is searched only once.
    pub fn has_placeholder(&self) -> bool {
        *self.has_placeholder.get_or_init(|| has_placeholder(&self.row.state))
    }
}

/// Read access to rows, stored or drafted.
pub trait Rows {
    fn get(&self, key: &Key) -> Result<Option<Arc<DecodedRow>>, Rejection>;
    /// All rows whose keys begin with `prefix`, ordered by key.
    fn scan(&self, prefix: &Bytes) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection>;

    /// As [`Self::scan`], for rows that a change does not depend on individually: it stays valid if they are removed
    /// and, unless `guarded`, if rows are added or changed.
    fn peek(&self, prefix: &Bytes, guarded: bool)
    -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection>;

    /// The view, for reads that a change does not depend on.
    fn untracked(&self) -> &dyn View;

    /// The [level](meridian_core::level) of the cluster.
    fn level(&self) -> u32;

    /// The revision at which stored rows are read.
    fn revision(&self) -> Revision;

    /// The present rows, if these are the rows of a label. Its readers also get the present stops.
    fn present(&self) -> Option<&dyn Rows>;

    /// See [`View::spend`].
    fn spend(&self, bytes: usize) -> Result<(), Rejection>;

    /// Decodes the state of a row, if it exists.
    fn state<S: RowState>(&self, key: &Key) -> Result<Option<S>, Rejection>
    where
        Self: Sized,
    {
        state(self.get(key)?.as_ref())
    }
}

/// Decodes the state of a row, if there is one.
pub fn state<S: RowState>(held: Option<&Arc<DecodedRow>>) -> Result<Option<S>, Rejection> {
    Ok(held.map(|held| held.state()).transpose()?)
}

/// Rows of a view, at its revision or an older one.
pub struct RowReader<'v> {
    view: &'v dyn View,
    at: Revision,
    present: Option<Box<Self>>,
    read: RefCell<ReadLog>,
}

#[derive(Default)]
struct ReadLog {
    rows: BTreeMap<Bytes, Option<Arc<DecodedRow>>>,
    prefixes: BTreeSet<Bytes>,
    peeked: BTreeSet<Bytes>,
    /// The comparisons for a result that was computed by another reader.
    adopted: Vec<Arc<[Compare]>>,
    /// The fields above do not contain all reads: there was a `peek`, or an error.
    incomplete: bool,
}

/// The rows and prefixes that were read from a view, with the revisions of the rows.
#[derive(Clone, Debug)]
pub struct ReadSet {
    /// Ordered by key. The revision of a missing row is zero.
    rows: Vec<(Bytes, Revision)>,
    /// Ordered. `rows` contains all rows with these prefixes.
    prefixes: Vec<Bytes>,
    /// Whether the reads are incomplete or of an older revision. Then they cannot be compared with other views.
    incomplete: bool,
}

impl ReadSet {
    /// Whether the same reads return the same rows on another view, older or newer. Then results that were computed
    /// from them are valid for that view.
    pub fn matches(&self, view: &dyn View) -> Result<bool, Rejection> {
        if self.incomplete {
            return Ok(false);
        }
        let numbers = |range: KeyRange| {
            let range = Range { keys_only: true, ..Range::of(Space::CONFIG, range) };
            view.range(&range).map(|found| found.kvs)
        };
        for prefix in &self.prefixes {
            let from = self.rows.partition_point(|(key, _)| key < prefix);
            let known = self.rows.iter().skip(from);
            let known = known.take_while(|(key, _)| key.starts_with(prefix));
            let known = known.filter(|(_, revision)| *revision != 0);
            let found = numbers(KeyRange::prefix(prefix.clone()))?;
            let found = found.iter().map(|kv| (&kv.key, kv.mod_revision));
            if !found.eq(known.map(|(key, revision)| (key, *revision))) {
                return Ok(false);
            }
        }
        let below = |key: &Bytes| {
            let mut prefixes = self.prefixes.iter();
            prefixes.any(|prefix| key.starts_with(prefix))
        };
        for (key, revision) in self.rows.iter().filter(|(key, _)| !below(key)) {
            let found = numbers(KeyRange::single(key.clone()))?;
            if found.first().map_or(0, |kv| kv.mod_revision) != *revision {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl ReadSet {
    /// The keys and prefixes that were read. `None` if there were further reads.
    pub fn keys(&self) -> Option<impl Iterator<Item = &Bytes>> {
        (!self.incomplete).then(|| self.rows.iter().map(|(key, _)| key).chain(&self.prefixes))
    }

    /// Whether the row was read, or would have been read if it had existed.
    pub fn contains(&self, key: &Bytes) -> bool {
        let is_read = self.rows.binary_search_by(|(known, _)| known.cmp(key));
        is_read.is_ok() || self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}

impl<'v> RowReader<'v> {
    /// Reads the present state of a view.
    pub fn of(view: &'v dyn View) -> Self {
        Self::at(view, 0)
    }

    /// Reads a view at an older revision; zero means the present state.
    pub fn at(view: &'v dyn View, at: Revision) -> Self {
        Self { view, at, present: None, read: RefCell::default() }
    }

    /// See [`Rows::present`].
    pub(crate) fn with_present(self, present: Option<Self>) -> Self {
        Self { present: present.map(Box::new), ..self }
    }

    pub fn view(&self) -> &'v dyn View {
        self.view
    }

    /// Rows of another space at the same revision. They are not remembered.
    pub fn rows_of(&self, space: Space, range: KeyRange) -> Result<Vec<KeyValue>, Rejection> {
        space.rows_at(self.view, range, self.at)
    }

    fn range(&self, range: KeyRange) -> Result<Vec<(Bytes, Arc<DecodedRow>)>, Rejection> {
        let range = Range { revision: self.at, ..Range::of(Space::CONFIG, range) };
        let found: Result<Vec<_>, Rejection> = self.view.range(&range).and_then(|found| {
            let each = found.kvs.into_iter();
            each.map(|kv| Ok((kv.key.clone(), self.decode_row(&kv)?))).collect()
        });
        self.read.borrow_mut().incomplete |= found.is_err();
        found
    }

    /// Up to `limit` rows of a range, in the order of their keys, without remembering them: for reads of many rows.
    pub fn batch(
        &self,
        range: KeyRange,
        limit: usize,
    ) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        self.read.borrow_mut().incomplete = true;
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        let range = Range { revision: self.at, limit, ..Range::of(Space::CONFIG, range) };
        let found = self.view.range(&range)?;
        let each = found.kvs.iter();
        each.map(|kv| Ok((decode_key(&kv.key)?, self.decode_row(kv)?))).collect()
    }

    /// Returns a row from the cache, or decodes it.
    fn decode_row(&self, kv: &KeyValue) -> Result<Arc<DecodedRow>, ConfigRejection> {
        let (key, revision) = (&kv.key, kv.mod_revision);
        // A row that was restored from the history has no revision.
        let cache = self.view.row_cache().filter(|_| revision != 0);
        let cached = cache.and_then(|cache| cache.get(Space::CONFIG, key, revision));
        if let Some(Ok(held)) = cached.map(Arc::downcast::<DecodedRow>) {
            return Ok(held);
        }
        let held = DecodedRow::new(revision, Row::decode(&kv.value)?);
        if let Some(cache) = cache
            && key::is_read_often(key)
        {
            let bytes = held.row.state.len();
            if bytes >= DRAFT_KEPT_BYTES_MIN
                && let Some(Ok(drafted)) =
                    cache.get(Space::CONFIG, key, 0).map(Arc::downcast::<DecodedRow>)
                && drafted.row.state == held.row.state
            {
                held.content.get_or_init(|| drafted.content());
            }
            cache.insert(Space::CONFIG, key, revision, bytes, held.clone());
        }
        Ok(held)
    }

    /// All reads so far. They can only be compared with other views if this reader reads the present state of its view.
    pub fn read_set(&self) -> ReadSet {
        let read = self.read.borrow();
        let rows = read.rows.iter().map(|(key, held)| {
            // Copy the key: as a slice of a row it would keep the whole row in memory.
            let key = Bytes::copy_from_slice(key);
            (key, held.as_ref().map_or(0, |held| held.revision))
        });
        ReadSet {
            rows: rows.collect(),
            prefixes: read.prefixes.iter().cloned().collect(),
            incomplete: read.incomplete || self.at != 0,
        }
    }

    /// Makes a change depend on the absence of writes with a prefix, without reading its rows.
    pub(crate) fn depend_on(&self, prefix: Bytes) {
        let mut read = self.read.borrow_mut();
        read.incomplete = true;
        read.peeked.insert(prefix);
    }

    /// Makes a change depend on the [reads](Self::comparisons) of another reader.
    pub(crate) fn adopt(&self, comparisons: &Arc<[Compare]>) {
        let mut read = self.read.borrow_mut();
        read.incomplete = true;
        read.adopted.push(Arc::clone(comparisons));
    }

    /// One comparison for each row and prefix that was read.
    pub(crate) fn comparisons(&self) -> Vec<Compare> {
        let read = self.read.borrow();
        let rows = read.rows.iter().map(|(key, held)| {
            Space::CONFIG.unchanged(key.clone(), held.as_ref().map_or(0, |held| held.revision))
        });
        let prefixes =
            read.prefixes.union(&read.peeked).map(|prefix| self.not_written(prefix.clone()));
        rows.chain(prefixes)
            .chain(read.adopted.iter().flat_map(|all| all.iter().cloned()))
            .collect()
    }

    /// Comparisons that hold as long as all reads would return the same rows.
    ///
    /// If they are too many, one comparison for each kind of row notices all writes. It cannot notice that a row was removed. So for
    /// the [recorded](RECORDED) kinds the history must stay as it is, and existing secrets keep their own comparisons.
    pub fn preconditions(&self) -> Result<Vec<Compare>, ConfigRejection> {
        let mut compares = self.comparisons();
        let key_bytes: usize = compares.iter().map(|compare| compare.range.start.len()).sum();
        if compares.len() <= limits::CHANGE_GUARDS_MAX && key_bytes <= GUARD_KEY_BYTES_MAX {
            return Ok(compares);
        }
        compares.retain(|compare| {
            let is = |kind: RowKind| compare.range.start.first() == Some(&(kind as u8));
            let exists = compare.relation == Relation::Equal && compare.operand != Operand::Mod(0);
            !RECORDED.into_iter().any(is) && (exists || !is(RowKind::Secret))
        });
        if compares.len() > limits::CHANGE_GUARDS_MAX {
            return Err(ConfigRejection::ChangeTooLarge {
                what: ChangeLimit::Dependencies,
                limit: limits::CHANGE_GUARDS_MAX,
            });
        }
        let kinds = RECORDED.into_iter().chain([RowKind::Secret, RowKind::History]);
        compares.extend(kinds.map(|kind| self.not_written(kind.prefix())));
        Ok(compares)
    }

    /// Holds if no row with a prefix was written after this view.
    fn not_written(&self, prefix: Bytes) -> Compare {
        Compare {
            space: Space::CONFIG,
            range: KeyRange::prefix(prefix),
            relation: Relation::Less,
            operand: Operand::Mod(self.view.revision() + 1),
        }
    }

    /// Reads rows that are remembered.
    fn remembered_range(
        &self,
        range: KeyRange,
    ) -> Result<Vec<(Bytes, Arc<DecodedRow>)>, Rejection> {
        let found = self.range(range)?;
        let bytes: usize = found.iter().map(|(_, held)| ROW_BYTES + held.row.state.len()).sum();
        self.spend(ROW_BYTES + bytes)?;
        Ok(found)
    }
}

impl Rows for RowReader<'_> {
    fn present(&self) -> Option<&dyn Rows> {
        self.present.as_deref().map(|reader| reader as &dyn Rows)
    }

    fn level(&self) -> u32 {
        self.view.cluster().level()
    }

    fn revision(&self) -> Revision {
        if self.at == 0 { self.view.revision() } else { self.at }
    }

    fn untracked(&self) -> &dyn View {
        self.read.borrow_mut().incomplete = true;
        self.view
    }

    fn spend(&self, bytes: usize) -> Result<(), Rejection> {
        self.view.spend(bytes)
    }

    fn peek(
        &self,
        prefix: &Bytes,
        guarded: bool,
    ) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        self.read.borrow_mut().incomplete = true;
        if guarded {
            self.read.borrow_mut().peeked.insert(prefix.clone());
        }
        let found = self.range(KeyRange::prefix(prefix.clone()))?.into_iter();
        found.map(|(key, held)| Ok((decode_key(&key)?, held))).collect()
    }

    fn get(&self, key: &Key) -> Result<Option<Arc<DecodedRow>>, Rejection> {
        let bytes = key.encode();
        if let Some(held) = self.read.borrow().rows.get(&bytes) {
            return Ok(held.clone());
        }
        let found = self.remembered_range(KeyRange::single(bytes.clone()))?;
        let held = found.into_iter().next().map(|(_, held)| held);
        self.read.borrow_mut().rows.insert(bytes, held.clone());
        Ok(held)
    }

    fn scan(&self, prefix: &Bytes) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        let seen = self.read.borrow().prefixes.contains(prefix);
        if !seen {
            let found = self.remembered_range(KeyRange::prefix(prefix.clone()))?;
            let mut read = self.read.borrow_mut();
            for (key, held) in found {
                // Keep the object of a row that was read before: its content is decoded only once.
                read.rows.entry(key).or_insert(Some(held));
            }
            read.prefixes.insert(prefix.clone());
        }
        let read = self.read.borrow();
        let rows = read.rows.range(prefix.clone()..);
        let rows = rows.take_while(|(key, _)| key.starts_with(prefix));
        let rows = rows.filter_map(|(key, held)| held.as_ref().map(|held| (key, held)));
        rows.map(|(key, held)| Ok((decode_key(key)?, Arc::clone(held)))).collect()
    }
}

fn decode_key(key: &Bytes) -> Result<Key, ConfigRejection> {
    Key::decode(key).ok_or(ConfigRejection::Unreadable { what: "a key" })
}

/// The rows of a change, as an overlay on a reader.
pub struct Draft<'s, 'v> {
    stored: &'s RowReader<'v>,
    rows: BTreeMap<Bytes, Option<Arc<DecodedRow>>>,
    restored: BTreeSet<Document>,
    settings: Vec<ChangedRow>,
    /// Whether its change only reverts earlier ones.
    pub(crate) is_revert: bool,
    /// Whether its change only switches flags off. No limit on documents refuses it.
    pub(crate) is_stop: bool,
    /// Whether its change sets the retention of the history, perhaps to the present one.
    pub(crate) sets_retention: bool,
    /// The time of its change, in milliseconds since 1970-01-01T00:00:00Z. It decides which freeze windows are over.
    pub(crate) at_ms: u64,
    /// The time before which its change could not be applied; zero if it has not waited for one.
    pub(crate) not_before_ms: u64,
    /// The time at which its change was proposed; `None` if it has not waited.
    pub(crate) proposed_ms: Option<u64>,
}

impl<'s, 'v> Draft<'s, 'v> {
    /// Creates a draft without changes.
    pub fn over(reader: &'s RowReader<'v>) -> Self {
        let (rows, restored) = (BTreeMap::new(), BTreeSet::new());
        Self {
            stored: reader,
            rows,
            restored,
            settings: vec![],
            is_revert: false,
            is_stop: false,
            sets_retention: false,
            at_ms: 0,
            not_before_ms: 0,
            proposed_ms: None,
        }
    }

    /// The stored rows.
    pub fn stored(&self) -> &'s RowReader<'v> {
        self.stored
    }

    /// Sets a row, or removes it if `row` is none.
    pub fn set(&mut self, key: &Key, row: Option<Row>) {
        self.set_decoded(key, row.map(|row| DecodedRow::new(0, row)));
    }

    pub(crate) fn set_decoded(&mut self, key: &Key, held: Option<Arc<DecodedRow>>) {
        self.rows.insert(key.encode(), held);
    }

    /// Sets the row of a layer, whose content is known and need not be decoded.
    pub fn set_content(&mut self, key: &Key, row: Row, content: Value) {
        let held = DecodedRow::new(0, row);
        // The row is new, so its content is not set.
        let _ = held.content.set(Ok(Arc::new(content)));
        // Then the next request need not parse it, and both versions share what the edit has left alone.
        let bytes = held.row.state.len();
        if let Some(cache) = self.stored.view.row_cache().filter(|_| bytes >= DRAFT_KEPT_BYTES_MIN)
        {
            cache.insert(Space::CONFIG, &key.encode(), 0, bytes, held.clone());
        }
        self.rows.insert(key.encode(), Some(held));
    }

    /// Remembers that a document gets earlier content back.
    pub fn add_restored(&mut self, document: &Document) {
        self.restored.insert(document.clone());
    }

    /// The documents that get earlier content back. It was accepted when somebody wrote it.
    pub fn restored(&self) -> &BTreeSet<Document> {
        &self.restored
    }

    /// Remembers that a [setting of another feature](Key::Setting) changes.
    pub fn add_setting(&mut self, setting: ChangedRow) {
        self.settings.push(setting);
    }

    /// Removes the item of a setting, so that a further write can extend it.
    pub(crate) fn take_setting(&mut self, key: &Bytes) -> Option<ChangedRow> {
        let index = self.settings.iter().position(|setting| setting.key == *key)?;
        Some(self.settings.remove(index))
    }

    pub fn settings(&self) -> &[ChangedRow] {
        &self.settings
    }

    /// Applies the changes of the draft to the rows of a prefix.
    fn overlay(
        &self,
        prefix: &Bytes,
        stored: Vec<(Key, Arc<DecodedRow>)>,
    ) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        if !self.rows.range(prefix.clone()..).next().is_some_and(|(key, _)| key.starts_with(prefix))
            && stored.is_sorted_by(|(a, _), (b, _)| a < b)
        {
            return Ok(stored);
        }
        let mut all: BTreeMap<Key, Arc<DecodedRow>> = stored.into_iter().collect();
        let changes = self.rows.range(prefix.clone()..);
        for (key, held) in changes.take_while(|(key, _)| key.starts_with(prefix)) {
            let key = decode_key(key)?;
            match held {
                Some(held) => drop(all.insert(key, Arc::clone(held))),
                None => drop(all.remove(&key)),
            }
        }
        Ok(all.into_iter().collect())
    }

    /// All rows that were set, or removed (none).
    pub fn changed(&self) -> impl Iterator<Item = (&Bytes, Option<&Arc<DecodedRow>>)> {
        self.rows.iter().map(|(key, held)| (key, held.as_ref()))
    }
}

impl Rows for Draft<'_, '_> {
    fn present(&self) -> Option<&dyn Rows> {
        self.stored.present()
    }

    fn level(&self) -> u32 {
        self.stored.level()
    }

    fn revision(&self) -> Revision {
        self.stored.revision()
    }

    fn untracked(&self) -> &dyn View {
        self.stored.untracked()
    }

    fn spend(&self, bytes: usize) -> Result<(), Rejection> {
        self.stored.spend(bytes)
    }

    fn get(&self, key: &Key) -> Result<Option<Arc<DecodedRow>>, Rejection> {
        match self.rows.get(&key.encode()) {
            Some(held) => Ok(held.clone()),
            None => self.stored.get(key),
        }
    }

    fn scan(&self, prefix: &Bytes) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        self.overlay(prefix, self.stored.scan(prefix)?)
    }

    fn peek(
        &self,
        prefix: &Bytes,
        guarded: bool,
    ) -> Result<Vec<(Key, Arc<DecodedRow>)>, Rejection> {
        self.overlay(prefix, self.stored.peek(prefix, guarded)?)
    }
}
