//! A file on this host as a destination.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fmt, fs};

use meridian_runtime::task;

use super::delivery::{Destination, Source, Written};
use super::file::{AgentConfig, FileEntry, OnEdit};
use super::written::{Outcome, Wanted, WrittenFile};
use super::{reload, render};
use crate::run::{DocumentValue, random_delay};

pub(super) struct LocalFile {
    item: Arc<FileEntry>,
    written: Arc<Mutex<WrittenFile>>,
    template_time: Mutex<Option<SystemTime>>,
    splay: Duration,
}

impl LocalFile {
    pub(super) fn open(item: &FileEntry, plan: &AgentConfig) -> Self {
        Self {
            item: Arc::new(item.clone()),
            written: Arc::new(Mutex::new(WrittenFile::open(&item.to, plan.cache.as_deref()))),
            template_time: Mutex::new(template_time(item)),
            splay: item.splay.unwrap_or(plan.splay),
        }
    }

    fn has_new_template(&self) -> bool {
        let time = template_time(&self.item);
        let mut known = self.template_time.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *known, time) != time
    }

    /// Calls a function that reads or writes files. `None` if it panics.
    async fn with_written<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut WrittenFile) -> R + Send + 'static,
    ) -> Option<R> {
        let written = Arc::clone(&self.written);
        let work = move || work(&mut written.lock().unwrap_or_else(PoisonError::into_inner));
        task::spawn_blocking(work).await.ok()
    }
}

/// When the template was changed last. `None` if there is none, or if it is missing.
fn template_time(item: &FileEntry) -> Option<SystemTime> {
    fs::metadata(item.template.as_ref()?).and_then(|file| file.modified()).ok()
}

impl fmt::Display for LocalFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.item.to.display().fmt(f)
    }
}

impl Destination for LocalFile {
    fn sources(&self) -> Vec<Source> {
        self.item.sources()
    }

    fn splay(&self) -> Duration {
        if self.item.needs_reload() { self.splay } else { Duration::ZERO }
    }

    async fn write(&self, documents: Vec<DocumentValue>) -> Result<Written, String> {
        let item = Arc::clone(&self.item);
        let write = move |written: &mut WrittenFile| {
            let bytes = render::file(&item, item.names().zip(documents).collect())?;
            let outcome = written.write(Wanted {
                bytes: &bytes,
                access: item.access()?,
                on_edit: item.on_edit,
                needs_reload: item.needs_reload(),
            })?;
            Ok::<_, String>((outcome, written.take_warnings(), written.is_reload_pending()))
        };
        let done = self.with_written(write).await;
        let (outcome, warnings, needs_reload) = done
            .unwrap_or_else(|| Err("rendering was aborted".into()))
            .map_err(|reason| format!("{reason}; the old file stays"))?;

        for warning in warnings {
            eprintln!("meridian: {self}: {warning}");
        }
        Ok(match outcome {
            Outcome::Edited => {
                let reason = match self.item.on_edit {
                    OnEdit::Report => "it stays until its documents change",
                    OnEdit::Restore => {
                        "it is not restored again, because another program seems to write it"
                    }
                };
                eprintln!("meridian: {self}: the file was edited; {reason}");
                Written::Edited
            }
            Outcome::Written(Some(kept)) => {
                let kept = kept.display();
                eprintln!("meridian: {self}: the file was edited; the edited file is now {kept}");
                Written::NeedsReload
            }
            Outcome::UpToDate if !needs_reload => Written::InUse,
            Outcome::UpToDate | Outcome::Written(None) => Written::NeedsReload,
        })
    }

    async fn reload(&self) -> Result<(), String> {
        reload::run(&self.item).await?;
        self.with_written(|written| written.set_reloaded()).await;
        Ok(())
    }

    async fn look(&self) -> Option<Duration> {
        if self.has_new_template() {
            return Some(random_delay(self.splay()));
        }
        self.with_written(|written| written.may_be_edited()).await?.then_some(Duration::ZERO)
    }
}
