//! Divides edits that are too large for one change into steps, each of which is valid by itself.
//!
//! ```text
//!   environments, secrets, schemas | applications, after those they refer to | removals | approvals
//! ```
//!
//! A *group* is what should change together, usually an application. A step consists of whole
//! groups. Only the member knows all limits, so a step that it refuses as too large is halved.
//!
//! No progress is stored: after an interruption, a new comparison finds the remaining edits.

pub(super) mod commit;
mod order;
pub(super) mod preview;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use meridian_client::config::api;
use meridian_domain::config::rejection::ChangeLimit;
use meridian_domain::limits::{CHANGE_EDITS_MAX, REQUEST_BYTES_MAX};
use meridian_domain::rejection::Detail;

use self::order::{Needs, Part, dropped_references};
use super::state::ConfigObject;
use super::tree::{Tree, layer_key};
use crate::connection::older_members;
use crate::failure::Failure;

/// With the digests of its files, such a step fits the default limit of a request.
const STEP_EDITS: usize = 1_000;
const STEP_BYTES: usize = 512 << 10;
/// The record of a change has up to about three times the size of its request.
const CHANGE_BYTES_MAX: usize = REQUEST_BYTES_MAX / 3;

/// Whether these edits are tried as one change. A plan has no record that a member could refuse, so
/// all commands decide by this size.
pub(super) fn may_fit(edits: &[api::Edit]) -> bool {
    edits.len() == 1 || is_within(edits.iter(), CHANGE_BYTES_MAX)
}

fn is_within<'e>(edits: impl Iterator<Item = &'e api::Edit> + Clone, bytes_max: usize) -> bool {
    edits.clone().count() <= CHANGE_EDITS_MAX
        && edits.map(api::Edit::encoded_len).sum::<usize>() <= bytes_max
}

/// Whether a change was refused for a reason that fewer edits can remove.
pub(super) fn is_too_large(failure: &Failure) -> bool {
    if let Some(limit) = failure.details().get(Detail::Limit) {
        return limit.starts_with(ChangeLimit::PREFIX);
    }
    matches!(failure.error_code(), Some("REQUEST_TOO_LARGE" | "MESSAGE_TOO_LARGE" | "MEMORY_LIMIT"))
        || older_members::is_too_large(failure)
}

struct Item {
    edit: api::Edit,
    part: Part,
    /// Items with the same rank are invalid or incomplete without one another.
    rank: usize,
    /// Whether a step must not end after this item.
    holds_next: bool,
}

struct Group {
    items: Vec<Item>,
    /// Whether it may share a step with the groups before it.
    may_join: bool,
    /// Whether it is one of the removals that follow all other content.
    removes: bool,
}

/// The edits that are done, and those that remain.
pub(super) struct Steps {
    done: Vec<Item>,
    groups: VecDeque<Group>,
    needs: Needs,
    /// The needs, and the ties between the parts of each group.
    related: Needs,
    edits_max: usize,
}

impl Steps {
    /// Orders the edits that turn `store` into `files`.
    pub(super) fn new(edits: Vec<api::Edit>, files: &Tree, store: &Tree) -> Self {
        // A document that stays must not be effective with a mix of old and new layers.
        let staying: BTreeSet<Part> = files
            .documents
            .keys()
            .map(|key| Part::Document(key.0.clone(), key.1.clone()))
            .collect();
        let is_late = |edit: &&api::Edit| is_removal(edit) && !staying.contains(&part_of(edit));
        let mut late: BTreeSet<Part> = edits.iter().filter(is_late).map(part_of).collect();

        let edited: BTreeSet<Part> = edits.iter().map(part_of).collect();
        let mut dropped = dropped_references(files, store);
        dropped.retain(|(referrer, used)| edited.contains(referrer) && edited.contains(used));
        exclude_referrers(&mut late, &dropped);
        dropped.retain(|(_, used)| !late.contains(used));

        let (removals, others) =
            edits.into_iter().partition(|edit| is_removal(edit) && late.contains(&part_of(edit)));
        let mut steps = grouped(others, files, dropped);
        for Group { items, .. } in &mut steps.groups {
            // An application is removed after its documents.
            items.sort_by_key(|item| matches!(item.edit, api::Edit::RemoveApplication(_)));
        }
        for mut group in grouped(removals, store, BTreeSet::new()).groups.into_iter().rev() {
            group.items.reverse();
            steps.groups.push_back(Group { removes: true, ..group });
        }
        steps
    }

    /// Keeps the edits of each stored document in one step. Otherwise an environment could get new
    /// defaults without its new override.
    pub(super) fn keep_whole(&mut self, stored: &[ConfigObject]) {
        let layers = stored.iter().filter(|object| matches!(object, ConfigObject::Document(_)));
        let stored: BTreeSet<Part> = layers.map(|layer| Part::of(Some(layer.clone()))).collect();
        for group in &mut self.groups {
            for items in group.items.chunk_by_mut(|one, next| one.part == next.part) {
                for item in items.iter_mut().rev().skip(1) {
                    item.holds_next = stored.contains(&item.part);
                }
            }
        }
    }

    /// Joins the secrets to the next group. They are a difference in every comparison, so a command
    /// that takes only one step would otherwise never get past them.
    pub(super) fn join_secrets(&mut self) {
        let has_secrets = |group: &Group| group.items.iter().any(|it| it.part == Part::Secrets);
        let Some(at) = self.groups.iter().position(has_secrets) else { return };
        if let Some(next) = self.groups.remove(at + 1)
            && let Some(group) = self.groups.get_mut(at)
        {
            for item in &mut group.items {
                item.holds_next = true;
            }
            group.items.extend(next.items);
            group.may_join = next.may_join;
        }
    }

    /// Adds edits of single values that follow all others, in their order.
    pub(super) fn append(&mut self, edits: &[api::Edit]) {
        let each = edits.iter().map(|edit| {
            let layer = if let api::Edit::SetPath(set) = edit { set.layer.as_ref() } else { None };
            let part = Part::of(layer.map(|layer| ConfigObject::Document(layer_key(layer))));
            Item { edit: edit.clone(), part, rank: 0, holds_next: false }
        });
        self.groups.push_back(Group { items: each.collect(), may_join: false, removes: false });
    }

    /// Moves changes of approvals to a last step, and returns their environments. As for a single
    /// change, the protection before the command then applies to all of its edits.
    pub(super) fn protect_last(&mut self, store: &Tree) -> Vec<String> {
        let (mut names, mut items) = (vec![], vec![]);
        for group in &mut self.groups {
            group.items.retain_mut(|item| {
                let api::Edit::SetEnvironment(set) = &mut item.edit else { return true };
                let (whole, stored) = (set.clone(), store.environments.get(&set.name));
                let Some(state) = &mut set.state else { return true };

                // Ancestors keep their approvals too, so only a move can lose inherited ones.
                let before = match stored {
                    Some(stored) if stored.parent == state.parent => stored.approvals,
                    _ => effective_approvals(store, &whole.name),
                };
                if state.approvals == before {
                    return true;
                }

                names.push(whole.name.clone());
                items.push(Item {
                    edit: api::Edit::SetEnvironment(whole),
                    part: item.part.clone(),
                    rank: 0,
                    holds_next: false,
                });
                state.approvals = before;
                stored != Some(&state.clone().into())
            });
        }
        self.groups.push_back(Group { items, may_join: false, removes: false });
        self.groups.retain(|group| !group.items.is_empty());
        names
    }

    /// The edits of the next step. Each [`Self::advance`] or [`Self::shrink`] brings the end nearer.
    pub(super) fn current(&mut self) -> Option<Vec<api::Edit>> {
        loop {
            let edits: Vec<_> = self.items().map(|item| item.edit.clone()).collect();
            // What belongs together is tried as a whole if a request can hold it.
            let is_smaller = !may_fit(&edits)
                && (self.divide() || !is_within(edits.iter(), REQUEST_BYTES_MAX) && self.shrink());
            if !is_smaller {
                return Some(edits).filter(|edits| !edits.is_empty());
            }
        }
    }

    /// Makes the current step smaller. False if it is indivisible.
    pub(super) fn shrink(&mut self) -> bool {
        self.divide() || self.cut(|one, next| one.part != next.part) || self.cut(|_, _| true)
    }

    /// The same without separating edits that need one another.
    fn divide(&mut self) -> bool {
        if self.width() > 1 {
            self.edits_max = self.items().count() / 2;
            return true;
        }
        self.cut(|one, next| one.rank != next.rank)
    }

    /// Splits the first group at the boundary nearest to its middle. False if it has none.
    fn cut(&mut self, is_boundary: impl Fn(&Item, &Item) -> bool) -> bool {
        let Some(Group { items, removes, .. }) = self.groups.front_mut() else { return false };
        let boundaries = (1..items.len()).filter(|at| {
            let pair = items.get(at - 1).zip(items.get(*at));
            pair.is_some_and(|(one, next)| !one.holds_next && is_boundary(one, next))
        });
        let Some(at) = boundaries.min_by_key(|at| at.abs_diff(items.len() / 2)) else {
            return false;
        };

        let rest = Group { items: items.split_off(at), may_join: false, removes: *removes };
        self.groups.insert(1, rest);
        true
    }

    /// Adds the remedy to the refusal of a step that is too large and indivisible.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let held = self.items().find(|item| item.holds_next && is_too_large(&failure));
        match held.map(|item| &item.part) {
            Some(Part::Document(application, document)) => {
                let application = if application.is_empty() { "*" } else { application };
                failure.hint(format!(
                    "the layers of {application}/{document} only change together, because programs may use it; edit fewer of its files for each `meridian apply`, overrides before defaults"
                ))
            }
            Some(_) => {
                failure.hint("store the secrets with `meridian secret put`, and omit --secret")
            }
            None => failure,
        }
    }

    /// Marks the current step as done.
    pub(super) fn advance(&mut self) {
        let width = self.width();
        self.done.extend(self.groups.drain(..width).flat_map(|group| group.items));
    }

    /// The same for a step that was committed. The approvals of its environments build on it.
    pub(super) fn advance_at(&mut self, revision: i64) {
        let written: BTreeSet<Part> = self.items().map(|item| item.part.clone()).collect();
        self.advance();
        for item in self.groups.iter_mut().flat_map(|group| &mut group.items) {
            if let api::Edit::SetEnvironment(set) = &mut item.edit
                && written.contains(&item.part)
            {
                set.base = Some(revision);
            }
        }
    }

    /// For example `3 of 10 edits`.
    pub(super) fn progress(&self) -> String {
        let left: usize = self.groups.iter().map(|group| group.items.len()).sum();
        format!("{} of {} edits", self.done.len(), self.done.len() + left)
    }

    /// The number of groups in the current step. The first one can have any size.
    fn width(&self) -> usize {
        let (mut edits, mut bytes) = (0, 0);
        let fitting = self.groups.iter().enumerate().take_while(|(index, group)| {
            edits += group.items.len();
            bytes += group.items.iter().map(|item| item.edit.encoded_len()).sum::<usize>();
            *index == 0 || group.may_join && edits <= self.edits_max && bytes <= STEP_BYTES
        });
        fitting.count()
    }

    fn items(&self) -> impl Iterator<Item = &Item> {
        self.groups.iter().take(self.width()).flat_map(|group| &group.items)
    }
}

fn part_of(edit: &api::Edit) -> Part {
    Part::of(ConfigObject::of(edit))
}

pub(super) fn is_removal(edit: &api::Edit) -> bool {
    use api::Edit;
    matches!(
        edit,
        Edit::RemoveContent(_)
            | Edit::UnbindSchema(_)
            | Edit::RemoveApplication(_)
            | Edit::RemoveEnvironment(_)
            | Edit::RemoveSchema(_)
    )
}

/// The most approvals that an environment or one of its ancestors demands.
pub(crate) fn effective_approvals(tree: &Tree, name: &str) -> u32 {
    let all = &tree.environments;
    let lineage = std::iter::successors(all.get(name), |it| all.get(&it.parent));
    lineage.take(all.len()).map(|it| it.approvals).max().unwrap_or(0)
}

/// Takes those removals out of `late` that end a reference to an earlier edit, which may drop the
/// value. A removed application moves as a whole.
fn exclude_referrers(late: &mut BTreeSet<Part>, dropped: &BTreeSet<(Part, Part)>) {
    let mut count = usize::MAX;
    while late.len() < count {
        count = late.len();
        for (referrer, used) in dropped {
            if !late.contains(used)
                && late.remove(referrer)
                && let Part::Document(application, _) = referrer
                && late.remove(&Part::Application(application.clone()))
            {
                late.retain(|it| !matches!(it, Part::Document(owner, _) if owner == application));
            }
        }
    }
}

/// Sorts edits into groups, each after those that it needs in a tree.
fn grouped(edits: Vec<api::Edit>, tree: &Tree, dropped: BTreeSet<(Part, Part)>) -> Steps {
    let mut needs = Needs::of(tree, edits.iter().map(part_of));
    let mut related = needs.clone();

    // A reference ends before its value. A referrer that still needs the document joins its group.
    for (referrer, used) in dropped {
        if !needs.closure(vec![&referrer]).contains(&used) {
            needs.add(used.clone(), referrer.clone());
        }
        related.add(used, referrer);
    }

    let ranks = needs.ranks();
    let changed = edits
        .iter()
        .filter(|edit| matches!(edit, api::Edit::PutSchema(put) if put.base != Some(0)));
    related.join_related(&changed.map(part_of).collect());
    let group_ranks = related.ranks();

    let mut groups = BTreeMap::<_, Vec<Item>>::new();
    for edit in edits {
        let part = part_of(&edit);
        let rank = ranks.get(&part).copied().unwrap_or_default();
        groups.entry(group_ranks.get(&part)).or_default().push(Item {
            edit,
            part,
            rank,
            holds_next: false,
        });
    }

    let groups = groups.into_values().map(|mut items| {
        // If even a document is divided, its schema applies once all layers are there.
        items.sort_by_cached_key(|item| {
            (
                item.rank,
                item.part.clone(),
                matches!(item.edit, api::Edit::BindSchema(_) | api::Edit::UnbindSchema(_)),
            )
        });
        Group { items, may_join: true, removes: false }
    });
    Steps { done: vec![], groups: groups.collect(), needs, related, edits_max: STEP_EDITS }
}
