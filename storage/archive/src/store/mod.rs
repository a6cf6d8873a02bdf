//! Objects in a bucket or a folder: created, read, listed and deleted, never replaced.
//!
//! ```text
//!   create(name, bytes)  -->  New       the object exists now, with these bytes
//!                        -->  Exists    somebody else created it before, with other bytes
//! ```
//!
//! Everything that two members could do at the same time depends on this distinction. It has three traps:
//!
//! - A request whose response was lost is repeated, and then finds its own object. The bytes are random because they
//!   are encrypted, so equal bytes mean that the object is ours.
//! - S3 answers 409 if another request for the same name runs at the same time, even if that request then fails. The
//!   object may not exist, and the request is repeated.
//! - Some stores ignore the condition and replace the object. [`Store::probe`] detects them.
//!
//! The file system of a folder can be unmounted, and a bucket can be emptied. What is written after that would not continue
//! the archive. So each creation first checks that the object of [`Store::probe`] is still the same.
//!
//! The crate `object_store` repeats requests that fail in transit, and rejects a success without an ETag. Each
//! operation has a deadline. Callers decide whether to try again after that: see [`ArchiveError::is_temporary`].

mod folder;

use std::fmt;
use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode};
use tokio::time::{sleep, timeout};

use crate::blocking;
use crate::error::{ArchiveError, cause, is_denial, is_throttled, is_unsupported};
use crate::layout::{self, Lineage, PROBE};
use crate::part::OBJECT_BYTES_MAX;

pub(crate) use folder::Folder;

/// The maximum time of one operation, with the repetitions of `object_store`. A page of a list is one operation.
const DEADLINE: Duration = Duration::from_secs(120);

/// How often an object is created that neither exists nor can be created.
const CONFLICTS_MAX: u32 = 6;

/// The pause after the first such conflict. It doubles each time.
const CONFLICT_PAUSE: Duration = Duration::from_millis(50);

/// Google accepts one write of an object per second, and [`Store::probe`] needs two.
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);

/// The maximum number of objects in one folder of an archive. The log of two days with a file each second has 172,800.
const OBJECTS_MAX: usize = 2_000_000;

/// The result of creating an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Created {
    /// The object exists now.
    New,
    /// The object exists, with these other bytes.
    Exists(Bytes),
}

/// An object in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The last part of its name.
    pub name: String,
    pub bytes: u64,
    /// When it was written, by the clock of the storage, in milliseconds since 1970.
    pub modified_ms: u64,
}

/// A bucket or a folder. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    root: Path,
    /// The content of the probe when it was first seen, if it is checked.
    mark: Option<Arc<OnceLock<Bytes>>>,
    /// The folder, unless this is a bucket.
    folder: Option<Folder>,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.objects, self.root)
    }
}

impl Store {
    /// Uses the objects below `root`; an empty `root` means all.
    pub fn new(objects: Arc<dyn ObjectStore>, root: &str) -> Self {
        Self { objects, root: Path::from(root), mark: None, folder: None }
    }

    /// Uses a folder of the file system.
    #[must_use]
    pub(crate) fn in_folder(self, folder: Folder) -> Self {
        Self { folder: Some(folder), ..self }
    }

    /// Makes creations fail if the storage is not the one of [`Store::probe`] any more. Costs a request for each.
    #[must_use]
    pub fn with_mark(self) -> Self {
        let mark = Some(Arc::default());
        Self { mark, ..self }
    }

    /// Fails if the storage replaces objects that it should only create, or cannot be written. Call this before the
    /// first write. Leaves one small object.
    pub async fn probe(&self) -> Result<(), ArchiveError> {
        // Random content, so that no attempt is mistaken for an earlier one.
        let content = || {
            let mut bytes = [0; 16];
            aws_lc_rs::rand::fill(&mut bytes).map(|()| Bytes::copy_from_slice(&bytes))
        };
        let random = |_| ArchiveError::Crypto(crate::encryption::CryptoFailure);
        self.create(PROBE, content().map_err(random)?).await?;
        match self.create(PROBE, content().map_err(random)?).await? {
            Created::Exists(found) => {
                if let Some(mark) = &self.mark {
                    mark.get_or_init(|| found);
                }
                Ok(())
            }
            Created::New => Err(ArchiveError::Unconditional { object: PROBE.into() }),
        }
    }

    /// Tries to list, read and write, and changes nothing. Returns whether the storage has any archive.
    pub async fn check(&self) -> Result<bool, ArchiveError> {
        let archives = self.folders("").await?;
        // A missing probe is not created: the folder may be an empty mount point.
        if let Some(content) = self.read(PROBE).await? {
            self.create(PROBE, content).await?;
        }
        Ok(!archives.is_empty())
    }

    /// Creates an object unless it exists. The object is durable when this returns.
    pub async fn create(&self, name: &str, bytes: Bytes) -> Result<Created, ArchiveError> {
        let mark = self.mark.as_ref().and_then(|mark| mark.get());
        if let Some(mark) = mark
            && self.read(PROBE).await?.as_ref() != Some(mark)
        {
            return Err(ArchiveError::OtherStorage);
        }
        let path = self.path(name);
        let mut pause = CONFLICT_PAUSE;
        for attempt in 0..CONFLICTS_MAX {
            let put = self.objects.put_opts(&path, bytes.clone().into(), PutMode::Create.into());
            match self.within("create", name, put).await? {
                Ok(_) => return Ok(Created::New),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => {}
                Err(source) if attempt == 0 && is_throttled(&source) => {
                    sleep(THROTTLED_PAUSE).await;
                    continue;
                }
                Err(source) if is_unsupported(&source) => {
                    return Err(ArchiveError::Unconditional { object: name.to_owned() });
                }
                Err(source) => return Err(failed("create", name, source)),
            }
            match self.read(name).await? {
                Some(found) if found == bytes => return Ok(Created::New),
                Some(found) => return Ok(Created::Exists(found)),
                None => sleep(pause).await,
            }
            pause *= 2;
        }
        Err(ArchiveError::Storage {
            operation: "create",
            object: name.to_owned(),
            source: Box::new(Error::Generic {
                store: "storage",
                source: "it reports that the object exists, but cannot find it".into(),
            }),
        })
    }

    /// Reads a whole object; `None` if it does not exist.
    pub async fn read(&self, name: &str) -> Result<Option<Bytes>, ArchiveError> {
        let path = self.path(name);
        let read = async {
            let found = self.objects.get(&path).await?;
            let bytes = found.meta.size;
            if bytes > OBJECT_BYTES_MAX {
                return Ok(Err(bytes));
            }
            found.bytes().await.map(Ok)
        };
        match self.within("read", name, read).await? {
            Ok(Ok(bytes)) => Ok(Some(bytes)),
            Ok(Err(bytes)) => Err(ArchiveError::Limit {
                object: name.to_owned(),
                what: format!("it has {bytes} bytes; at most {OBJECT_BYTES_MAX} are supported"),
            }),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(source) => Err(failed("read", name, source)),
        }
    }

    /// The objects directly in `folder` with a name after `after`, sorted by name.
    pub async fn list(&self, folder: &str, after: Option<&str>) -> Result<Vec<Item>, ArchiveError> {
        let path = self.path(folder);
        let mut found = match after {
            Some(name) => {
                let offset = path.clone().join(name);
                self.objects.list_with_offset(Some(&path), &offset)
            }
            None => self.objects.list(Some(&path)),
        };
        let mut items = vec![];
        while let Some(next) = self.within("list", folder, found.next()).await? {
            let meta = next.map_err(|source| failed("list", folder, source))?;
            // Some storage ignores the offset.
            if let Some(item) = item(&path, &meta)
                && after.is_none_or(|after| *item.name > *after)
            {
                items.push(item);
            }
            if items.len() > OBJECTS_MAX {
                return Err(ArchiveError::Limit {
                    object: folder.to_owned(),
                    what: format!("it has more than {OBJECTS_MAX} objects"),
                });
            }
        }
        // A folder of the file system is listed in any order.
        items.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(items)
    }

    /// The names of the folders directly in `folder`, sorted. An empty `folder` is the root.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        let path = self.path(folder);
        let list = self.objects.list_with_delimiter(Some(&path));
        let found = self.within("list", folder, list).await?;
        let found = found.map_err(|source| failed("list", folder, source))?;
        let mut names: Vec<String> = found
            .common_prefixes
            .iter()
            .filter_map(|path| path.filename().map(str::to_owned))
            .collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Deletes objects. Succeeds if some of them do not exist.
    pub async fn delete(&self, names: Vec<String>) -> Result<(), ArchiveError> {
        let Some(first) = names.first().cloned() else {
            return Ok(());
        };
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut deleted = self.objects.delete_stream(futures::stream::iter(paths).boxed());
        loop {
            match self.within("delete", &first, deleted.try_next()).await? {
                Ok(Some(_)) | Err(Error::NotFound { .. }) => {}
                Ok(None) => return Ok(()),
                Err(source) => return Err(failed("delete", &first, source)),
            }
        }
    }

    /// Deletes what killed uploads left in the folders of an archive. Buckets have no such files.
    pub(crate) async fn delete_unfinished(&self, lineage: Lineage) -> Result<usize, ArchiveError> {
        let Some(folder) = self.folder.clone() else {
            return Ok(0);
        };
        let delete = blocking(move || {
            // The root contains the probe.
            let root = folder.delete_unfinished("")?;
            let folders =
                layout::Folder::ALL.iter().map(|of| folder.delete_unfinished(&of.of(lineage)));
            Ok(root + folders.sum::<std::io::Result<usize>>()?)
        });
        let deleted = self.within("delete", "unfinished files", delete).await??;
        deleted.map_err(|error: std::io::Error| {
            let source = Error::Generic { store: "folder", source: Box::new(error) };
            failed("delete", "unfinished files", source)
        })
    }

    /// Waits for the result of an operation until its deadline.
    async fn within<T>(
        &self,
        operation: &'static str,
        object: &str,
        work: impl Future<Output = T>,
    ) -> Result<T, ArchiveError> {
        let is_silent = self.folder.as_ref().is_some_and(|folder| !folder.answers());
        if !is_silent && let Ok(result) = timeout(DEADLINE, work).await {
            return Ok(result);
        }
        if let Some(folder) = &self.folder {
            folder.set_silent();
        }
        Err(ArchiveError::Timeout { operation, object: shown(object), seconds: DEADLINE.as_secs() })
    }

    fn path(&self, name: &str) -> Path {
        let parts = name.split('/').filter(|part| !part.is_empty());
        parts.fold(self.root.clone(), Path::join)
    }
}

/// Returns `None` for objects in folders below `folder`.
fn item(folder: &Path, meta: &ObjectMeta) -> Option<Item> {
    let mut parts = meta.location.prefix_match(folder)?;
    let name = parts.next()?.as_ref().to_owned();
    if parts.next().is_some() {
        return None;
    }
    Some(Item {
        name,
        bytes: meta.size,
        modified_ms: u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0),
    })
}

fn failed(operation: &'static str, object: &str, source: Error) -> ArchiveError {
    let object = shown(object);
    if is_denial(&source) {
        return ArchiveError::Denied { operation, object, reason: cause(&source) };
    }
    ArchiveError::Storage { operation, object, source: Box::new(source) }
}

/// The name of an object or folder in errors.
fn shown(name: &str) -> String {
    if name.is_empty() { "the backups".into() } else { name.to_owned() }
}
