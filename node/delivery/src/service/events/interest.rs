//! The part of the configuration that can concern a caller who is limited to some applications.
//!
//! ```text
//!   granted applications, shared layers --references to documents and secrets--> applications
//!                                       --waiting changes that edit them-------> applications
//! ```
//!
//! Both steps repeat until nothing is added. Only a write that concerns the caller can change the
//! result, so it stays valid during the writes of other teams. In doubt, a write concerns the caller.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::change::WaitingChange;
use meridian_domain::config::key::{self, Key, RowKind};
use meridian_domain::config::name::{Application, ChangeId};
use meridian_domain::config::paths::application_of;
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::rejection::Rejection;

pub(super) struct Interest {
    applications: BTreeSet<Application>,
    /// Whether each waiting change concerns the caller. A removed row no longer tells.
    waiting: BTreeMap<ChangeId, bool>,
}

impl Interest {
    pub(super) fn read(
        rows: &RowReader<'_>,
        granted: &BTreeSet<Application>,
    ) -> Result<Self, Rejection> {
        let mut interest = Self { applications: BTreeSet::new(), waiting: BTreeMap::new() };
        let mut foreign = vec![];
        for (_, held) in rows.scan(&RowKind::Waiting.prefix())? {
            foreign.push((held.state::<WaitingChange>()?, held));
        }

        let mut open = referenced_by(rows, None)?;
        open.extend(granted.iter().cloned());
        loop {
            while let Some(application) = open.pop_first() {
                if interest.applications.insert(application.clone()) {
                    open.extend(referenced_by(rows, Some(&application))?);
                }
            }

            // The plan of a change depends on all that it edits, and on its new references.
            foreign.retain(|(change, held)| {
                let is_concerned = interest.has_change(change);
                interest.waiting.insert(change.set.id.clone(), is_concerned);
                if is_concerned {
                    open.extend(owners(change).flatten());
                    add_referenced(&mut open, &held.row.state);
                }
                !is_concerned
            });
            if open.is_empty() {
                return Ok(interest);
            }
        }
    }

    /// `None` stands for what all applications share.
    pub(super) fn has(&self, application: Option<&Application>) -> bool {
        application.is_none_or(|name| self.applications.contains(name))
    }

    /// Whether the rows that one write has changed concern the caller.
    pub(super) fn has_write(&mut self, rows: &RowReader<'_>, keys: &[Key]) -> bool {
        let (mut changes, mut answers) = (BTreeSet::new(), vec![]);
        for key in keys {
            match key {
                // These records are about the other rows of the write, if there are any.
                Key::History { .. } | Key::Exception { .. } => {}
                Key::Waiting(id) | Key::Rollout(id) => {
                    changes.insert(id);
                }
                _ => answers.push(self.has(application_of(key).as_ref())),
            }
        }
        answers.extend(changes.into_iter().map(|id| self.update_waiting(rows, id)));
        answers.is_empty() || answers.contains(&true)
    }

    /// Whether a waiting change concerns the caller, or did so before the write.
    fn update_waiting(&mut self, rows: &RowReader<'_>, id: &ChangeId) -> bool {
        match rows.state::<WaitingChange>(&Key::Waiting(id.clone())) {
            Ok(Some(change)) => {
                let is_concerned = self.has_change(&change);
                self.waiting.insert(id.clone(), is_concerned) == Some(true) || is_concerned
            }
            Ok(None) => self.waiting.remove(id).unwrap_or(true),
            Err(_) => true,
        }
    }

    fn has_change(&self, change: &WaitingChange) -> bool {
        change.bases.is_empty() || owners(change).any(|owner| self.has(owner.as_ref()))
    }
}

/// The application of each row that a change edits.
fn owners(change: &WaitingChange) -> impl Iterator<Item = Option<Application>> {
    change.bases.iter().map(|(key, _)| application_of(&Key::decode(key)?))
}

/// The applications to which the layers of an application refer, or the shared layers.
fn referenced_by(
    rows: &RowReader<'_>,
    application: Option<&Application>,
) -> Result<BTreeSet<Application>, Rejection> {
    let mut found = BTreeSet::new();
    for (_, held) in rows.scan(&key::documents(application))? {
        add_referenced(&mut found, &held.row.state);
    }
    Ok(found)
}

/// Searches the stored JSON, which escapes no character of a reference. This is much cheaper than
/// decoding it, and a false match only causes needless events.
fn add_referenced(found: &mut BTreeSet<Application>, state: &[u8]) {
    let placeholders = state.utf8_chunks().flat_map(|chunk| chunk.valid().split("${").skip(1));
    found.extend(placeholders.filter_map(|text| {
        let target = text.strip_prefix("ref:").or_else(|| text.strip_prefix("secret:"))?;
        Application::new(target.split_once('/')?.0).ok()
    }));
}
