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

mod order;
pub(super) mod preview;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use meridian_client::config::api;
use meridian_domain::limits::CHANGE_EDITS_MAX;

use self::order::{Needs, Part};
use super::state::ConfigObject;
use super::tree::Tree;
use crate::failure::Failure;

/// With the digests of its files, such a step fits the default limit of a request.
const STEP_EDITS: usize = 1_000;
const STEP_BYTES: usize = 512 << 10;
/// No member accepts a larger change, so it is not sent.
const CHANGE_BYTES_MAX: usize = 32 << 20;

/// Whether a member may accept these edits as one change.
pub(super) fn may_fit(edits: &[api::Edit]) -> bool {
    edits.len() <= CHANGE_EDITS_MAX
        && edits.iter().map(api::Edit::encoded_len).sum::<usize>() <= CHANGE_BYTES_MAX
}

/// Whether a change was refused for a reason that fewer edits can remove.
pub(super) fn is_too_large(failure: &Failure) -> bool {
    // The limits of a change share their code with those of a single object, and gRPC's has none.
    let text = failure.message();
    matches!(failure.error_code(), Some("REQUEST_TOO_LARGE" | "MEMORY_LIMIT"))
        || text.contains("too many") && text.contains("one change")
        || text.contains("message larger than max")
}

struct Item {
    edit: api::Edit,
    part: Part,
    /// Items with the same rank are invalid or incomplete without one another.
    rank: usize,
}

struct Group {
    items: Vec<Item>,
    /// Whether it may share a step with the groups before it.
    may_join: bool,
}

/// The edits that are done, and those that remain.
pub(super) struct Steps {
    done: Vec<Item>,
    groups: VecDeque<Group>,
    needs: Needs,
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
        let (removals, others) = edits
            .into_iter()
            .partition(|edit| is_removal(edit) && !staying.contains(&part_of(edit)));

        let (mut groups, needs) = grouped(others, files);
        for mut group in grouped(removals, store).0.into_iter().rev() {
            group.items.reverse();
            groups.push_back(group);
        }
        Self { done: vec![], groups, needs, edits_max: STEP_EDITS }
    }

    /// Moves new demands for approvals to a last step, and returns their environments. As for a
    /// single change, the protection before the command then applies to all of its edits.
    pub(super) fn protect_last(&mut self, store: &Tree) -> Vec<String> {
        let (mut names, mut items) = (vec![], vec![]);
        for group in &mut self.groups {
            group.items.retain_mut(|item| {
                let api::Edit::SetEnvironment(set) = &mut item.edit else { return true };
                let (whole, stored) = (set.clone(), store.environments.get(&set.name));
                let before = stored.map_or(0, |it| it.approvals);
                let Some(state) = set.state.as_mut().filter(|it| it.approvals > before) else {
                    return true;
                };

                names.push(whole.name.clone());
                items.push(Item {
                    edit: api::Edit::SetEnvironment(whole),
                    part: item.part.clone(),
                    rank: 0,
                });
                state.approvals = before;
                stored != Some(&state.clone().into())
            });
        }
        self.groups.push_back(Group { items, may_join: false });
        self.groups.retain(|group| !group.items.is_empty());
        names
    }

    /// The edits of the next step. Each [`Self::advance`] or [`Self::shrink`] brings the end nearer.
    pub(super) fn current(&mut self) -> Option<Vec<api::Edit>> {
        loop {
            let edits: Vec<_> = self.items().map(|item| item.edit.clone()).collect();
            if may_fit(&edits) || !self.shrink() {
                return Some(edits).filter(|edits| !edits.is_empty());
            }
        }
    }

    /// Makes the current step smaller. False if it is a single edit.
    pub(super) fn shrink(&mut self) -> bool {
        let middle = self.items().count() / 2;
        if self.width() > 1 {
            self.edits_max = middle;
            return true;
        }

        let Some(Group { items, .. }) = self.groups.front_mut().filter(|_| middle > 0) else {
            return false;
        };
        let rank = |at: usize| items.get(at).map(|item| item.rank);
        let boundaries = (1..items.len()).filter(|at| rank(at - 1) != rank(*at));
        let at = boundaries.min_by_key(|at| at.abs_diff(middle)).unwrap_or(middle);
        let items = items.split_off(at);
        self.groups.insert(1, Group { items, may_join: false });
        true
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

fn is_removal(edit: &api::Edit) -> bool {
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

/// Sorts edits into groups, each after those that it needs in a tree.
fn grouped(edits: Vec<api::Edit>, tree: &Tree) -> (VecDeque<Group>, Needs) {
    let mut needs = Needs::of(tree, edits.iter().map(part_of));
    let ranks = needs.ranks();
    let changed = edits
        .iter()
        .filter(|edit| matches!(edit, api::Edit::PutSchema(put) if put.base != Some(0)));
    needs.join_related(&changed.map(part_of).collect());
    let group_ranks = needs.ranks();

    let mut groups = BTreeMap::<_, Vec<Item>>::new();
    for edit in edits {
        let part = part_of(&edit);
        let rank = ranks.get(&part).copied().unwrap_or_default();
        groups.entry(group_ranks.get(&part)).or_default().push(Item { edit, part, rank });
    }

    let groups = groups.into_values().map(|mut items| {
        // If even a document is divided, its schema applies once all layers are there.
        items.sort_by_key(|item| {
            (item.rank, matches!(item.edit, api::Edit::BindSchema(_) | api::Edit::UnbindSchema(_)))
        });
        Group { items, may_join: true }
    });
    (groups.collect(), needs)
}
