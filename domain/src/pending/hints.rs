//! The pending work that concerns a write or an explained document, as far as the caller may see it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::change::description::{Hint, HintKind};
use meridian_configuration::change::impact::Effect;
use meridian_configuration::change::impact::obstacles::{Obstacle, WrittenLayers, overriding_path};
use meridian_configuration::change::impact::touched::{Touched, TouchedValue};
use meridian_configuration::change::permissions::program_tokens::excluding_programs;
use meridian_configuration::change::waiting::problems::Blocker;
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::name::ChangeId;
use meridian_configuration::outcome::Outcome;
use meridian_configuration::pointer::Pointer;
use meridian_configuration::query::Effective;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::time::rfc3339;
use meridian_core::view::View;
use meridian_experiment::requests::SpoiledExperiments;

use super::{Due, KINDS, Kind, Piece, Scope, experiment, list, schedule};

/// The maximum number of hints of a write, and of pieces of each kind for a document.
const HINTS_MAX: usize = 20;
/// The maximum number of values of a piece that an explanation has.
const PATHS_MAX: usize = 100;
/// The maximum number of values that a sentence names.
const NAMED_MAX: usize = 3;
/// The maximum number of schedules that are planned to find out whether a write has blocked them.
const CHECKED_MAX: usize = 10;

/// Finds the hints about the pending work on what a write touches.
#[derive(Clone, Debug, Default)]
pub struct WorkNearWrite {
    /// The change of the write, which can be pending work itself.
    pub change: Option<ChangeId>,
    /// Whether it has a time. The author of a schedule knows its other steps.
    pub is_scheduled: bool,
    /// Whether it has taken effect, so that its consequences for schedules are known.
    pub is_applied: bool,
    pub touched: Touched,
    /// Its effective documents of flags that the caller may read.
    pub flags: Vec<Effect>,
}

/// Finds the pending work on an effective document and its secrets.
#[derive(Clone, Debug)]
pub struct WorkOnDocument(pub Effective);

/// A piece with only the values of the document, and the sentence about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedWork {
    pub piece: Piece,
    pub hint: Hint,
}

/// The pieces of a kind near some values that the caller may see. Programs see no changes.
fn visible(
    call: Call<'_>,
    kind: &'static Kind,
    touched: &Touched,
) -> Result<Vec<Piece>, Rejection> {
    let found = list(call, kind, Scope::Near(touched))?;
    let visibility = Visibility::of(call.principal).in_review();
    if found.is_empty() {
        return Ok(found);
    }
    let as_person = excluding_programs(call.view, call.principal.caller(), Requirements::new())?;
    if !as_person.is_empty() && !visibility.allows_all(&as_person) {
        return Ok(vec![]);
    }
    Ok(found.into_iter().filter_map(|piece| piece.visible_to(visibility)).collect())
}

impl Read for WorkNearWrite {
    type Answer = Vec<Hint>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::new())
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Hint>, Rejection> {
        let reader = RowReader::of(call.view);
        let resolver = Resolver::new(&reader);
        let written = LazyCell::new(|| WrittenLayers::of(&self.touched));
        let mut checks = self.check_count();
        let (mut found, mut is_complete) = (vec![], true);

        for &kind in KINDS {
            let hints = match kind {
                _ if *kind == schedule::KIND && self.is_scheduled => continue,
                // Most edits of its flag do not disturb an experiment, and only the effect tells which do.
                _ if *kind == experiment::KIND => {
                    SpoiledExperiments(self.flags.clone()).answer(call)
                }
                _ => visible(call, kind, &self.touched).map(|all| {
                    let each = all.iter().flat_map(|piece| {
                        let written = piece.is_schedule().then(|| &*written);
                        self.hints(call, &resolver, written, piece, &mut checks)
                    });
                    each.collect()
                }),
            };
            is_complete &= hints.is_ok();
            found.extend(hints.unwrap_or_default());
        }

        // A description must not fail a write, but its reader must not conclude that nothing waits.
        if !is_complete || found.len() > HINTS_MAX {
            found.truncate(HINTS_MAX);
            found.push(Hint {
                kind: HintKind::PendingWork,
                text: "further pending work may change these values".into(),
                command: "meridian change list".into(),
            });
        }
        Ok(found)
    }
}

impl WorkNearWrite {
    /// How many schedules may be planned. The answer to a kill switch waits for none.
    fn check_count(&self) -> usize {
        let has_switch = self.touched.values.iter().any(TouchedValue::is_switch);
        if self.is_applied && !has_switch { CHECKED_MAX } else { 0 }
    }

    /// Whether the write edits a value of a running sale. Its planned revert overwrites nobody's edit.
    fn blocks_revert(&self, call: Call<'_>, piece: &Piece) -> bool {
        let is_restored = |own: &TouchedValue| {
            piece
                .touched
                .values
                .iter()
                .any(|it| it.layer == own.layer && it.path == own.path && it.contradicts(own))
        };
        self.touched.values.iter().any(is_restored) && schedule::ends_running_sale(call, piece)
    }

    /// One hint for each flag that the write switches, and one for all other values of a piece.
    /// `checks` is the number of schedules that may still be planned.
    fn hints(
        &self,
        call: Call<'_>,
        resolver: &Resolver<'_>,
        written: Option<&WrittenLayers<'_>>,
        piece: &Piece,
        checks: &mut usize,
    ) -> Vec<Hint> {
        let now_ms = call.now_ms;
        if self.change.as_ref().is_some_and(|change| (piece.kind.makes)(&piece.name, change)) {
            return vec![];
        }

        // For each flag: whether the piece enables it, and whether that is against this write.
        let mut switched: BTreeMap<String, (bool, bool)> = BTreeMap::new();
        let mut others = BTreeSet::new();
        let (hindered, free) = hindered(resolver, written, piece);
        for own in &self.touched.values {
            for value in free.iter().filter(|it| own.overlaps(resolver, it)) {
                if own.is_switch() {
                    let enables = value.path == own.path && !value.switches_off();
                    let known = switched.entry(object(own)).or_default();
                    *known = (*known).max((enables, enables && own.switches_off()));
                } else {
                    others.insert(object(value));
                }
            }
        }
        others.retain(|name| !switched.contains_key(name));
        let secrets = piece.touched.secrets.iter().filter(|it| self.touched.secrets.contains(it));
        others.extend(secrets.map(|name| format!("secret {name}")));

        // This write can be that conflict.
        let is_applied = piece.is_schedule() && piece.due != Due::Held;
        let condition = if is_applied { ", unless it has a conflict" } else { "" };
        let each = switched.into_iter().map(|(flag, (enables, undoes_write))| {
            let mut hint = hint(piece, if enables { "enable" } else { "change" }, &flag, now_ms);
            if enables && is_applied {
                hint.text.push_str(condition);
                if undoes_write {
                    hint.command = format!("meridian change withdraw {}", piece.name);
                }
            }
            hint
        });
        let rest = (!others.is_empty()).then(|| {
            if is_applied && hindered.is_empty() && self.blocks_revert(call, piece) {
                return blocked_revert(piece);
            }
            let objects = listed(&others);
            let mut hint = hint(piece, "change", &objects, now_ms);
            let may_check = is_applied && hindered.is_empty() && *checks > 0;
            *checks -= usize::from(may_check);
            match may_check.then(|| schedule::blocker(call, piece)) {
                Some(Ok(Some(blocker))) => return blocked(piece, blocker, &objects),
                Some(Ok(None)) => {}
                Some(Err(_)) | None => hint.text.push_str(condition),
            }
            hint
        });
        hindered.into_iter().chain(each).chain(rest).collect()
    }
}

/// The sentence about a schedule that will not change some objects by itself.
fn blocked(piece: &Piece, blocker: Blocker, objects: &str) -> Hint {
    let (reason, command) = match blocker {
        Blocker::Author => ("its author may no longer apply it", "apply"),
        Blocker::Conflict => ("it has a conflict", "rebase"),
        Blocker::Approvals => ("it needs a new approval", "plan"),
    };
    Hint {
        kind: HintKind::Scheduled,
        text: format!("{} will not change {objects}, because {reason}", piece.title()),
        command: format!("meridian change {command} {}", piece.name),
    }
}

fn blocked_revert(piece: &Piece) -> Hint {
    let objects = listed(&piece.touched.values.iter().map(object).collect());
    let text = format!(
        "after this write, {} has a conflict and restores nothing of {objects}; to change a value \
         for good, schedule it for the time of that revert instead. Later sales of these values do \
         not start until that revert is withdrawn or rebased. To let the revert replace this write, \
         rebase it",
        piece.title()
    );
    Hint {
        kind: HintKind::Scheduled,
        text,
        command: format!("meridian change rebase {}", piece.name),
    }
}

/// The hints about the edits of a schedule that a write hinders, and all other values of a piece.
fn hindered<'p>(
    resolver: &Resolver<'_>,
    written: Option<&WrittenLayers<'_>>,
    piece: &'p Piece,
) -> (Vec<Hint>, Vec<&'p TouchedValue>) {
    let (mut hindered, mut free) = (BTreeMap::<_, BTreeSet<String>>::new(), vec![]);
    for value in &piece.touched.values {
        match written.and_then(|it| it.obstacle(resolver, value)) {
            Some(obstacle) => hindered.entry(obstacle).or_default().extend([object(value)]),
            None => free.push(value),
        }
    }

    let each = hindered.into_iter().map(|(obstacle, objects)| {
        let (title, objects) = (piece.title(), listed(&objects));
        let (text, command) = match obstacle {
            Obstacle::Moved => (
                format!(
                    "{title} will not be applied until it is rebased: it edits {objects}, and \
                         this write moves that element"
                ),
                format!("meridian change rebase {}", piece.name),
            ),
            Obstacle::Lost => (
                format!(
                    "{title} will not be applied: it edits {objects}, and this write removes or \
                         replaces that element"
                ),
                format!("meridian change withdraw {}", piece.name),
            ),
            Obstacle::Overridden { layer, path } => (
                format!(
                    "{title} will not change {objects} for {}, which has its own {path} after \
                         this write; to keep them equal, schedule the same edit there",
                    layer.place
                ),
                piece.command.clone(),
            ),
        };
        Hint { kind: HintKind::Scheduled, text, command }
    });
    (each.collect(), free)
}

impl Read for WorkOnDocument {
    type Answer = Vec<ExplainedWork>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::new())
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ExplainedWork>, Rejection> {
        let Effective { application, document, target, .. } = &self.0;
        let (application, document) = (application.clone(), document.clone());
        let outcome = Outcome::of(call.view, &application, &document, target);
        let reader = RowReader::of(call.view);
        let resolver = Resolver::new(&reader);
        let lineage = resolver.lineage(target.environment.as_ref())?;
        let applies = |place: &Place| match place {
            Place::Defaults | Place::Profile(_) => true,
            Place::Environment(name) => lineage.contains(name),
            Place::Region(name) => target.region.as_ref() == Some(name),
            Place::Labels(labels) => labels.matches(&target.labels),
        };

        // The kill switches of flags are not overridden like values.
        let layers = resolver.layers(&application, &document, target).ok();
        let layers = layers.filter(|_| document.as_str() != meridian_flags::DOCUMENT);
        let is_overridden = |edit: &TouchedValue| {
            let mut all = layers.iter().flat_map(|(layers, _)| layers);
            all.any(|it| overriding_path(&resolver, &it.layer, &it.content, edit).is_some())
        };

        let layer = Layer { application: Some(application), document, place: Place::Defaults };
        let mut own = Touched::path(layer, Pointer::root());
        let secrets = outcome.secrets().into_iter().flat_map(|all| &all.secrets);
        own.secrets.extend(secrets.map(|applied| applied.name.clone()));

        let mut found = vec![];
        for &kind in KINDS {
            // The explanation of the values is useful also without damaged or countless work.
            let all = visible(call, kind, &own).unwrap_or_default();
            let each = all.into_iter().filter_map(|mut piece| {
                let Touched { values, secrets, .. } = &mut piece.touched;
                values
                    .retain(|it| Scope::Near(&own).includes(&it.layer) && applies(&it.layer.place));
                values.retain(|it| *kind != schedule::KIND || !is_overridden(it));
                values.truncate(PATHS_MAX);
                secrets.retain(|name| own.secrets.contains(name));

                let secrets = secrets.iter().map(|name| format!("secret {name}"));
                let objects: BTreeSet<String> = values.iter().map(object).chain(secrets).collect();
                if objects.is_empty() {
                    return None;
                }
                if piece.is_schedule() && schedule::needs_person(call, &piece).unwrap_or(false) {
                    piece.due = Due::Held;
                }
                let hint = hint(&piece, "change", &listed(&objects), call.now_ms);
                Some(ExplainedWork { piece, hint })
            });
            found.extend(each.take(HINTS_MAX));
        }
        Ok(found)
    }
}

/// A value for people: "flag shop/pay", or "shop/limits /max".
fn object(value: &TouchedValue) -> String {
    let Layer { application, document, .. } = &value.layer;
    let application = application.as_ref().map_or("*", |name| name.as_str());
    match value.flag() {
        Some(flag) => format!("flag {application}/{flag}"),
        None if value.path.steps().is_empty() => format!("{application}/{document}"),
        None => format!("{application}/{document} {}", value.path),
    }
}

fn listed(objects: &BTreeSet<String>) -> String {
    let first: Vec<&str> = objects.iter().take(NAMED_MAX).map(String::as_str).collect();
    match objects.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// The sentence about what a piece will do to some objects.
fn hint(piece: &Piece, verb: &str, objects: &str, now_ms: u64) -> Hint {
    let predicate = match (piece.kind.effect, piece.due) {
        (Some(effect), _) => effect(objects),
        (_, Due::Held) => format!("would {verb} {objects}, but waits for a person"),
        (_, Due::Ongoing) => format!("will {verb} {objects}"),
        (_, Due::WhenApproved) => {
            format!("is scheduled to {verb} {objects} as soon as its approvals count")
        }
        (_, Due::At(at_ms)) if at_ms > now_ms => {
            format!("is scheduled to {verb} {objects} at {}", rfc3339(at_ms))
        }
        (_, Due::At(_)) => {
            format!("is scheduled to {verb} {objects} as soon as it can, because it is overdue")
        }
    };
    Hint {
        kind: if piece.is_schedule() { HintKind::Scheduled } else { HintKind::PendingWork },
        text: format!("{} {predicate}", piece.title()),
        command: piece.command.clone(),
    }
}
