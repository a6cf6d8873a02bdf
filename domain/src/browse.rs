//! Browsing raw keys: one level of their tree, and a search by name.
//!
//! ```text
//!   /app/db/host  /app/db/port  /app/name      the level below `/app/`: the folder `/app/db/` with 2 keys, and `/app/name`
//! ```
//!
//! Keys that the caller may not list are omitted, also from the counts. A level skips the content of its folders, so its
//! cost does not depend on their size.

use bytes::Bytes;
use meridian_access::compile::CompiledRights;
use meridian_access::filter;
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Required};
use meridian_access::scope::Interval;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::limits::{KEYS_PAGE_MAX, KEYS_SEARCHED_MAX};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_core::words::{Match, Words};

use crate::query::Read;

const SPACE: Space = Space::RAW;
/// The number of keys that are read at once.
const BATCH: usize = 1_000;

/// Lists the keys and folders directly below a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Level {
    pub prefix: Bytes,
    /// The text that separates folders. Not empty.
    pub separator: Bytes,
    pub page: PageStart,
}

/// Finds keys whose name contains all words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    pub prefix: Bytes,
    pub words: Words,
    /// Whether long words may have a typing error.
    pub allows_errors: bool,
    pub page: PageStart,
}

/// The start and the length of a page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageStart {
    /// `next` of the previous page; empty for the first one.
    pub cursor: Bytes,
    /// The maximum number of entries, at most [`KEYS_PAGE_MAX`], which is also the meaning of zero.
    pub limit: usize,
}

/// A page of a level, in the order of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LevelPage {
    pub folders: Vec<Folder>,
    pub keys: Vec<ListedKey>,
    /// The number of all keys below the prefix.
    pub keys_count: u64,
    /// The start of the next page; empty if this is the last one.
    pub next: Bytes,
}

/// Keys with a common prefix that ends with the separator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    pub prefix: Bytes,
    /// The number of its keys, at all levels.
    pub keys_count: u64,
}

/// A key without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedKey {
    /// The value is empty.
    pub kv: KeyValue,
    /// The size of the value; `None` if the caller may not read it.
    pub value_bytes: Option<usize>,
}

/// A page of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchPage {
    pub keys: Vec<ListedKey>,
    /// The start of the next page; empty if this is the last one. A page may be short although it is not the last, because
    /// each one searches at most [`KEYS_SEARCHED_MAX`] keys.
    pub next: Bytes,
}

/// The length of a page for a requested limit: at most [`KEYS_PAGE_MAX`], which is also the meaning of zero.
pub fn page_length(limit: usize) -> usize {
    match limit {
        0 => KEYS_PAGE_MAX,
        limit => limit.min(KEYS_PAGE_MAX),
    }
}

impl PageStart {
    /// The first key of the page.
    pub(crate) fn start(&self, prefix: &Bytes) -> Bytes {
        self.cursor.clone().max(prefix.clone())
    }
}

/// Listing omits what the caller may not see, but the caller needs the permission for at least one key.
fn required() -> Requirements {
    let any = Requirement::new(Verb::List, Target::AnyKey { space: SPACE });
    Requirements::from_iter([any])
}

impl Read for Level {
    type Answer = LevelPage;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required())
    }

    fn answer(&self, call: Call<'_>) -> Result<LevelPage, Rejection> {
        let below = KeyRange::prefix(self.prefix.clone());
        let keys = VisibleKeys::new(call.view, call.principal, &below);
        let mut page =
            LevelPage { keys_count: keys.count(&Interval::of(&below))?, ..LevelPage::default() };
        let limit = page_length(self.page.limit);
        let mut start = self.page.start(&self.prefix);
        // Grows while there are only keys. After a folder, further keys would probably be inside the next one.
        let mut step = 1;
        while page.folders.len() + page.keys.len() < limit {
            let free = limit - page.folders.len() - page.keys.len();
            let batch = keys.next(&start, free.min(step))?;
            if batch.is_empty() {
                return Ok(page);
            }
            step = (step * 2).min(BATCH);
            for kv in batch {
                let Some(folder) = self.folder_of(&kv.key) else {
                    start = successor(&kv.key);
                    page.keys.push(keys.listed(kv));
                    continue;
                };
                let content = Interval::of(&KeyRange::prefix(folder.clone()));
                page.folders.push(Folder { prefix: folder, keys_count: keys.count(&content)? });
                match content.end {
                    Some(end) => start = end,
                    None => return Ok(page),
                }
                step = 1;
                break;
            }
        }
        if !keys.next(&start, 1)?.is_empty() {
            page.next = start;
        }
        Ok(page)
    }
}

impl Level {
    /// The folder that contains a key; `None` if the key is directly below the prefix.
    fn folder_of(&self, key: &Bytes) -> Option<Bytes> {
        let rest = key.get(self.prefix.len()..)?;
        let mut parts = rest.windows(self.separator.len().max(1));
        let at = parts.position(|part| *part == *self.separator)?;
        Some(key.slice(..self.prefix.len() + at + self.separator.len()))
    }
}

impl Read for Search {
    type Answer = SearchPage;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required())
    }

    fn answer(&self, call: Call<'_>) -> Result<SearchPage, Rejection> {
        let below = KeyRange::prefix(self.prefix.clone());
        let keys = VisibleKeys::new(call.view, call.principal, &below);
        let mut page = SearchPage::default();
        let mut start = self.page.start(&self.prefix);
        let mut searched = 0;
        while searched < KEYS_SEARCHED_MAX {
            let batch = keys.next(&start, BATCH)?;
            if batch.is_empty() {
                return Ok(page);
            }
            searched += batch.len();
            for kv in batch {
                start = successor(&kv.key);
                if self.matches(&kv.key) {
                    page.keys.push(keys.listed(kv));
                }
                if page.keys.len() >= page_length(self.page.limit) {
                    page.next = start;
                    return Ok(page);
                }
            }
        }
        page.next = start;
        Ok(page)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

impl Search {
    fn matches(&self, key: &[u8]) -> bool {
        let name = String::from_utf8_lossy(key).to_lowercase();
        match self.words.find_in(&name) {
            Some(Match::Exact) => true,
            Some(Match::Near) => self.allows_errors,
            None => false,
        }
    }
}

/// The first key after a key.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// The keys of a range that a caller may list.
struct VisibleKeys<'a> {
    view: &'a dyn View,
    /// `None`: all keys are visible.
    rights: Option<&'a CompiledRights>,
    /// The parts of the range that can contain visible keys, ascending, and whether all their keys are visible.
    parts: Vec<(Interval, bool)>,
}

impl<'a> VisibleKeys<'a> {
    fn new(view: &'a dyn View, principal: &'a Principal, range: &KeyRange) -> Self {
        let rights = match principal {
            Principal::Caller(caller) => Some(caller.rights.as_ref()),
            Principal::Anonymous | Principal::System => None,
        };
        let parts = match rights {
            None => vec![(Interval::of(range), true)],
            Some(rights) => filter::filter(rights, Verb::List, SPACE, range)
                .into_iter()
                .map(|part| (Interval::of(&part.range), part.complete))
                .collect(),
        };
        Self { view, rights, parts }
    }

    fn may(&self, verb: Verb, key: &[u8]) -> bool {
        self.rights.is_none_or(|rights| filter::is_visible(rights, verb, SPACE, key))
    }

    fn listed(&self, kv: KeyValue) -> ListedKey {
        let value_bytes = self.may(Verb::Read, &kv.key).then_some(kv.value.len());
        let kv = KeyValue { value: Bytes::new(), ..kv };
        ListedKey { kv, value_bytes }
    }

    /// The number of visible keys in an interval.
    fn count(&self, within: &Interval) -> Result<u64, Rejection> {
        let mut count = 0;
        for (part, is_complete) in &self.parts {
            let Some(both) = part.intersect(within) else {
                continue;
            };
            if *is_complete {
                let counted = Range { count_only: true, ..Range::of(SPACE, both.to_range()) };
                count += self.view.range(&counted)?.count.unsigned_abs();
            } else {
                self.scan(both, BATCH, &mut |kvs| {
                    let visible = kvs.iter().filter(|kv| self.may(Verb::List, &kv.key));
                    count += visible.count() as u64;
                    true
                })?;
            }
        }
        Ok(count)
    }

    /// Returns up to `count` visible keys, beginning with `start`.
    fn next(&self, start: &Bytes, count: usize) -> Result<Vec<KeyValue>, Rejection> {
        let rest = Interval { start: start.clone(), end: None };
        let mut found = vec![];
        for (part, is_complete) in &self.parts {
            let Some(both) = part.intersect(&rest) else {
                continue;
            };
            self.scan(both, count, &mut |kvs| {
                let is_visible = |kv: &KeyValue| *is_complete || self.may(Verb::List, &kv.key);
                found.extend(kvs.into_iter().filter(is_visible));
                found.len() < count
            })?;
            if found.len() >= count {
                break;
            }
        }
        found.truncate(count);
        Ok(found)
    }

    /// Passes the keys of an interval to `take`, in batches, until it returns false.
    fn scan(
        &self,
        mut interval: Interval,
        batch: usize,
        take: &mut dyn FnMut(Vec<KeyValue>) -> bool,
    ) -> Result<(), Rejection> {
        loop {
            let range = Range { limit: batch as i64, ..Range::of(SPACE, interval.to_range()) };
            let reply = self.view.range(&range)?;
            let last = reply.kvs.last().map(|kv| successor(&kv.key));
            if !take(reply.kvs) {
                return Ok(());
            }
            match last {
                Some(next) if reply.more => interval.start = next,
                _ => return Ok(()),
            }
        }
    }
}
