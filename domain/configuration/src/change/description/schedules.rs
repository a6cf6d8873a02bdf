//! The changes that will edit a flag by themselves after it was switched.
//!
//! Somebody who stops a feature must learn that its launch is scheduled, and the approver of its
//! restart that a larger share follows at once. Only the stored edits are examined. Planning each
//! waiting change would delay the answer to a kill switch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_access::request::Call;
use meridian_core::rejection::Rejection;
use meridian_core::time::rfc3339;

use super::{Hint, HintKind, Selection, rows};
use crate::change::WaitingChange;
use crate::change::flag_excerpt::{Kind, visit_with_references};
use crate::change::kill_switch::is_off;
use crate::change::later_switch::{is_of_flags, is_off_in, lifted_switches};
use crate::change::layer_order::share_readers;
use crate::change::set::{ChangeSet, Edit};
use crate::key::{Key, RowKind};
use crate::layer::{Layer, Place};
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::{RowReader, Rows as _};
use crate::resolve::Resolver;
use crate::stop::is_stop;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of switches of a write, of its documents, and of waiting changes of the same
/// layers that are examined.
const EXAMINED_MAX: usize = 20;

/// The switch of a flag in a layer that a write sets, perhaps to the value that it had.
struct Switch {
    layer: Layer,
    path: Pointer,
    is_off: bool,
    /// The paths of the flag, and of the flags and segments on which it depends.
    parts: BTreeSet<Pointer>,
}

/// What a waiting change does to a flag.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sequel {
    Edits,
    Enables,
}

impl Selection<'_> {
    /// The hints about the schedules of the flags that the change `own` switches.
    pub fn schedule_hints(
        &self,
        call: Call<'_>,
        visibility: Visibility<'_>,
        own: &ChangeId,
        edits: &[Edit],
    ) -> Vec<Hint> {
        let has_flags = edits.iter().any(|edit| edit.flag_layer().is_some())
            || self.rows.iter().any(|(key, ..)| is_of_flags(key) || matches!(key, Key::Switch(_)));
        if !has_flags {
            return vec![];
        }
        // A description must not fail a write, but its reader must not conclude that nothing waits.
        hints(call, visibility, own, || self.switches(edits)).unwrap_or_else(|_| vec![incomplete()])
    }

    fn switches(&self, edits: &[Edit]) -> Vec<Switch> {
        let mut found = BTreeMap::new();
        for edit in edits {
            if let (Some(layer), Edit::SetPath { pointer, value, .. }) = (edit.flag_layer(), edit)
                && is_off(pointer.steps(), value)
            {
                found.insert((layer, pointer.clone()), true);
            }
        }
        for (key, row, _) in &self.rows {
            if let Key::Switch(switch) = key {
                found.insert((&switch.layer, switch.pointer()), is_stop(row.after.as_ref()));
            }
            let Key::Content(layer) = key else { continue };
            if layer.document.as_str() != meridian_flags::DOCUMENT {
                continue;
            }

            // The effect also shows a switch that overrides a lower layer. A large change has none.
            let [before, after] = rows::states::<Value>(row);
            let all = self.flag_documents(layer).chain([[before.as_ref(), after.as_ref()]]);
            for [before, after] in all {
                for (from, to, is_off) in [(before, after, false), (after, before, true)] {
                    found.extend(
                        lifted_switches(from, to).into_iter().map(|it| ((layer, it), is_off)),
                    );
                }
            }
        }

        let each = found.into_iter().take(EXAMINED_MAX + 1).map(|((layer, path), is_off)| {
            let mut parts = BTreeSet::from([path.first_steps(2)]);
            for [_, after] in self.flag_documents(layer) {
                visit_with_references(after, [flag_name(&path)], |part, _| {
                    parts.insert(Pointer::root().child(part.kind.section()).child(part.name));
                    true
                });
            }
            Switch { layer: layer.clone(), path, is_off, parts }
        });
        each.collect()
    }

    /// The effective flags at the place of a layer, before and after the write.
    fn flag_documents(&self, layer: &Layer) -> impl Iterator<Item = [Option<&Value>; 2]> {
        let readable = self.documents.iter().filter(|(_, detail)| detail.is_complete());
        let own = readable.map(|(effect, _)| effect).filter(move |effect| {
            effect.document == layer.document
                && layer.application.as_ref().is_none_or(|name| *name == effect.application)
                && match &layer.place {
                    Place::Environment(name) => effect.target.environment.as_ref() == Some(name),
                    _ => true,
                }
        });
        own.take(EXAMINED_MAX).map(|effect| [effect.before.as_deref(), effect.after.as_deref()])
    }
}

fn hints(
    call: Call<'_>,
    visibility: Visibility<'_>,
    own: &ChangeId,
    switches: impl FnOnce() -> Vec<Switch>,
) -> Result<Vec<Hint>, Rejection> {
    let (reader, mut sets) = (RowReader::of(call.view), vec![]);
    for (_, held) in reader.scan(&RowKind::Waiting.prefix())? {
        let WaitingChange { set, .. } = held.state()?;
        if set.not_before_ms != 0
            && set.id != *own
            && set.edits.iter().any(|edit| edit.flag_layer().is_some())
        {
            sets.push(set);
        }
    }
    // Finding the switches parses whole layers, and usually nothing is scheduled.
    if sets.is_empty() {
        return Ok(vec![]);
    }

    let switches = &switches();
    let resolver = Resolver::new(&reader);
    let concerns = |switch: &Switch, edit: &Edit| {
        edit.flag_layer().is_some_and(|layer| {
            share_readers(&resolver, layer, &switch.layer)
                && visibility.row_disclosure(&Key::Content(layer.clone())) == Disclosure::Full
        })
    };

    sets.retain(|set| {
        set.edits.iter().any(|edit| switches.iter().any(|switch| concerns(switch, edit)))
    });
    sets.sort_by_key(|set| set.not_before_ms);

    let mut found = vec![];
    for set in sets.iter().take(EXAMINED_MAX) {
        for switch in switches {
            let edits = set.edits.iter().filter(|edit| concerns(switch, edit));
            let sequel = edits.filter_map(|edit| switch.sequel(&reader, edit)).max();
            found.extend(sequel.map(|sequel| switch.hint(set, sequel, call.now_ms)));
        }
    }
    if !sets.is_empty() && sets.len().max(switches.len()) > EXAMINED_MAX {
        found.push(incomplete());
    }
    found.dedup();
    Ok(found)
}

impl Switch {
    /// What an edit of a waiting change does to this flag, if anything.
    fn sequel(&self, reader: &RowReader<'_>, edit: &Edit) -> Option<Sequel> {
        let touches = |path: &Pointer| {
            self.parts.iter().any(|part| part.is_prefix_of(path) || path.is_prefix_of(part))
        };
        let (is_edited, enables) = match edit {
            Edit::SetPath { pointer, value, .. } => {
                (touches(pointer), *pointer == self.path && !is_off(pointer.steps(), value))
            }
            Edit::UnsetPath { pointer, .. } => (touches(pointer), *pointer == self.path),
            Edit::SetContent { layer, content, base, .. } => {
                self.compare(earlier_content(reader, layer, *base).as_deref(), Some(content))
            }
            Edit::RemoveContent { layer, base } => {
                self.compare(earlier_content(reader, layer, *base).as_deref(), None)
            }
            _ => (false, false),
        };
        is_edited.then_some(if enables { Sequel::Enables } else { Sequel::Edits })
    }

    /// Whether two contents of a layer differ for this flag, and whether the second one enables it.
    fn compare(&self, before: Option<&Value>, after: Option<&Value>) -> (bool, bool) {
        let differs =
            |path: &Pointer| before.and_then(|it| it.at(path)) != after.and_then(|it| it.at(path));
        (self.parts.iter().any(differs), differs(&self.path) && !is_off_in(after, &self.path))
    }

    fn hint(&self, set: &ChangeSet, sequel: Sequel, now_ms: u64) -> Hint {
        let application = self.layer.application.as_ref().map_or("*", |name| name.as_str());
        let flag = format!("{} {application}/{}", Kind::Flag.name(), flag_name(&self.path));
        let when = match set.scheduled_ms() {
            Some(at_ms) if at_ms > now_ms => format!("at {}", rfc3339(at_ms)),
            Some(_) => "as soon as it can, because it is overdue".into(),
            None => "as soon as its approvals count".into(),
        };

        let (verb, command) = match sequel {
            Sequel::Enables if self.is_off => ("enable", "withdraw"),
            Sequel::Enables => ("enable", "plan"),
            Sequel::Edits => ("change", "plan"),
        };
        let unless = if sequel == Sequel::Enables { ", unless it has a conflict" } else { "" };
        Hint {
            kind: HintKind::Scheduled,
            text: format!(
                "the waiting change {} is scheduled to {verb} {flag} {when}{unless}",
                set.id
            ),
            command: format!("meridian change {command} {}", set.id),
        }
    }
}

fn flag_name(switch: &Pointer) -> &str {
    switch.steps().get(1).map_or("", |name| name)
}

/// The content that an edit has replaced. If that is not known any more, the present one stands in.
fn earlier_content(reader: &RowReader<'_>, layer: &Layer, base: Option<i64>) -> Option<Arc<Value>> {
    if base == Some(0) {
        return None;
    }
    let key = Key::Content(layer.clone());
    let earlier = base.and_then(|base| RowReader::at(reader.view(), base).get(&key).ok());
    earlier.or_else(|| reader.get(&key).ok())??.content().ok()
}

fn incomplete() -> Hint {
    Hint {
        kind: HintKind::Scheduled,
        text: "not all scheduled changes of these flags were examined".into(),
        command: "meridian change list".into(),
    }
}
