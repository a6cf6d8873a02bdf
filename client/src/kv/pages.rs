//! Reads of any size in pages, all at the same revision.
//!
//! The first page determines the revision. Each later page continues after the last key at this revision.

use futures::Stream;
use meridian_core::kv::KeyValue;

use crate::connect::Client;
use crate::error::Result;
use crate::keys::Keys;
use crate::kv::{Order, SortBy};

/// The size of keys and values at which a page ends. etcd and earlier versions only count keys.
const PAGE_BYTES: usize = 4 << 20;

/// A read in pages.
#[derive(Debug)]
#[must_use = "pages are read with `next` or as a stream"]
pub struct Pages {
    client: Client,
    rest: Option<Keys>,
    size: i64,
    revision: i64,
    keys_only: bool,
}

impl Pages {
    pub(crate) fn new(client: Client, keys: Keys) -> Self {
        Self { client, rest: Some(keys), size: 1_000, revision: 0, keys_only: false }
    }

    /// Maximum number of keys per page. The default is 1,000, the minimum 1. A page also ends at
    /// 4 MiB.
    pub fn size(mut self, keys: i64) -> Self {
        self.size = keys.max(1);
        self
    }

    /// Reads at an earlier revision.
    pub fn revision(mut self, revision: i64) -> Self {
        self.revision = revision;
        self
    }

    /// Leaves out the values.
    pub fn keys_only(mut self) -> Self {
        self.keys_only = true;
        self
    }

    /// The revision of the pages. Zero before the first page, unless it was set.
    pub fn at(&self) -> i64 {
        self.revision
    }

    /// Returns the next page in key order, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Vec<KeyValue>>> {
        let Some(keys) = self.rest.clone() else {
            return Ok(None);
        };
        let mut read = self
            .client
            .range(keys.clone())
            .revision(self.revision)
            .limit(self.size)
            .page_bytes(PAGE_BYTES)
            .sort(SortBy::Key, Order::Ascending);
        if self.keys_only {
            read = read.keys_only();
        }
        let page = read.await?;
        if self.revision == 0 {
            self.revision = page.revision;
        }
        self.rest = match page.kvs.last() {
            Some(last) if page.more && !keys.is_one() => Some(keys.after(&last.key)),
            _ => None,
        };
        Ok((!page.kvs.is_empty()).then_some(page.kvs))
    }

    /// Converts the pages to a stream.
    pub fn into_stream(self) -> impl Stream<Item = Result<Vec<KeyValue>>> + Send {
        futures::stream::try_unfold(self, |mut pages| async move {
            Ok(pages.next().await?.map(|page| (page, pages)))
        })
    }
}
