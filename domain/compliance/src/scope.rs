//! When environments had which tags, and which parts of a period that leaves open.
//!
//! An environment has its own tags and those of its parents. Only the own ones are stored: the others follow from the history of the
//! environments.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::limits::ENVIRONMENT_DEPTH_MAX;
use meridian_core::revision::Revision;
use meridian_core::time::rfc3339;

use crate::day::{Day, Period};
use crate::record::{Records, TagChange};
use crate::tag::Tag;

/// The tags of a tenant over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// By environment, oldest first; no environment: the tenant.
    pub changes: BTreeMap<Box<str>, Vec<TagChange>>,
    /// The time of the first tag, if the period begins with it and not at midnight. Then the hours before it are not missing.
    pub begin_ms: Option<u64>,
    /// The times in which environments did not exist, as far as the history knows.
    pub absences: BTreeMap<Box<str>, Vec<Times>>,
}

/// A begin and an end, if there are such.
type Times = (Option<u64>, Option<u64>);

/// The environments, and how they came to be.
#[derive(Clone, Debug, Default)]
pub struct Family {
    /// The present parent of each; empty: none.
    pub parents: BTreeMap<Box<str>, Box<str>>,
    pub moves: Vec<Move>,
}

/// An environment was created, was deleted, or got another parent.
#[derive(Clone, Debug)]
pub struct Move {
    pub name: Box<str>,
    /// Its parent before that; none if it did not exist.
    pub before: Option<Box<str>>,
    pub revision: Revision,
    pub at_ms: u64,
    pub author: Box<str>,
}

/// The environments and their own tags at one moment, while the past is repeated.
#[derive(Default)]
struct Replay<'a> {
    parents: BTreeMap<&'a str, &'a str>,
    /// Each parent with one of its children.
    children: BTreeSet<(&'a str, &'a str)>,
    absent: BTreeSet<&'a str>,
    own: BTreeMap<&'a str, &'a BTreeSet<Tag>>,
}

impl<'a> Replay<'a> {
    /// Returns the parent that it had; none if it did not exist.
    fn set_parent(&mut self, name: &'a str, parent: Option<&'a str>) -> Option<&'a str> {
        let before = self.parents.remove(name);
        self.children.remove(&(before.unwrap_or_default(), name));
        self.parents.extend(parent.map(|parent| (name, parent)));
        self.children
            .extend(parent.filter(|parent| !parent.is_empty()).map(|parent| (parent, name)));
        if parent.is_some() {
            self.absent.remove(name)
        } else {
            self.absent.insert(name)
        };
        before
    }

    fn tags(&self, name: &'a str) -> BTreeSet<Tag> {
        let first = Some(name).filter(|name| !self.absent.contains(name));
        let parent = |name: &&str| self.parents.get(*name).copied().filter(|it| !it.is_empty());
        let lineage = std::iter::successors(first, parent).take(ENVIRONMENT_DEPTH_MAX + 1);
        let mut tags: BTreeSet<Tag> =
            lineage.filter_map(|name| self.own.get(name).copied()).flatten().copied().collect();
        // Production can inherit its values from a test environment without becoming one.
        let is_own = self.own.get(name).is_some_and(|own| own.contains(&Tag::NonProduction));
        if tags.contains(&Tag::CardholderData) && !is_own {
            tags.remove(&Tag::NonProduction);
        }
        tags
    }

    /// Adds a change for an environment and each of its descendants that has other tags now.
    fn record(&self, name: &'a str, cause: &TagChange, scope: &mut Scope) {
        let (mut open, mut seen) = (vec![name], BTreeSet::from([name]));
        while let Some(name) = open.pop() {
            let tags = self.tags(name);
            let last = scope.changes.get(name).and_then(|changes| changes.last());
            if last.map_or(!tags.is_empty(), |last| last.tags != tags) {
                scope
                    .changes
                    .entry(name.into())
                    .or_default()
                    .push(TagChange { tags, ..cause.clone() });
            }
            let children =
                self.children.range((name, "")..).take_while(|(parent, _)| *parent == name);
            open.extend(children.map(|(_, child)| *child).filter(|child| seen.insert(child)));
        }
    }
}

impl TagChange {
    fn has(&self, tags: &[Tag]) -> bool {
        tags.iter().any(|tag| self.tags.contains(tag))
    }
}

impl Scope {
    /// The own and the inherited tags of all environments over time.
    pub fn of(records: &Records, family: &Family, today: Day) -> Self {
        let names: BTreeSet<&Box<str>> =
            records.tags.keys().chain(records.tag_changes.keys()).collect();
        let own: Vec<_> =
            names.into_iter().map(|name| (name, records.changes_of_tags(name, today))).collect();
        let (mut scope, mut replay) = (Self::default(), Replay::default());
        for (name, parent) in &family.parents {
            replay.set_parent(name, Some(parent));
        }
        // Going back from the present yields the parent after each move, and ends with the oldest known state.
        let mut moves: Vec<&Move> = family.moves.iter().collect();
        moves.sort_by_key(|one| std::cmp::Reverse(one.revision));
        let mut moves: Vec<_> = moves
            .into_iter()
            .map(|one| (one, replay.set_parent(&one.name, one.before.as_deref())))
            .collect();
        scope
            .absences
            .extend(replay.absent.iter().map(|name| ((*name).into(), vec![(None, None)])));
        let changes =
            own.iter().flat_map(|(name, changes)| changes.iter().map(move |it| (&***name, it)));
        let mut changes: Vec<(&str, &TagChange)> = changes.collect();
        changes.sort_by_key(|(_, change)| change.revision);
        for change in changes.into_iter().map(Some).chain([None]) {
            let last = change.map_or(Revision::MAX, |(_, change)| change.revision);
            while let Some((one, after)) = moves.pop_if(|(one, _)| one.revision <= last) {
                let Move { name, revision, at_ms, author, .. } = one;
                let absences = scope.absences.entry(name.clone()).or_default();
                match (replay.set_parent(name, after), after, absences.last_mut()) {
                    (None, Some(_), Some((_, end))) => *end = Some(*at_ms),
                    (Some(_), None, _) => absences.push((Some(*at_ms), None)),
                    _ => {}
                }
                let (revision, at_ms, author) = (revision - 1, *at_ms, author.clone());
                replay.record(
                    name,
                    &TagChange { revision, at_ms, author, tags: [].into() },
                    &mut scope,
                );
            }
            if let Some((name, change)) = change {
                replay.own.insert(name, &change.tags);
                replay.record(name, change, &mut scope);
            }
        }
        scope
    }

    /// Chooses the period of a report: unless the request says otherwise, 365 days until today, but none before the first tag.
    pub fn choose_period(
        &mut self,
        tags: &[Tag],
        from: Option<Day>,
        until: Option<Day>,
        today: Day,
    ) -> Period {
        let mut period = Period::year_until(until.map_or(today, |until| until.min(today)));
        let firsts = self.changes.keys().filter_map(|name| self.first(name, tags));
        let first_ms = firsts.map(|change| change.at_ms).min();
        self.begin_ms = first_ms.filter(|ms| from.is_none() && period.contains(Day::of(*ms)));
        period.from = from.or(self.begin_ms.map(Day::of)).unwrap_or(period.from);
        period
    }

    /// The first moment of a period.
    pub fn start_ms(&self, period: Period) -> u64 {
        self.begin_ms.unwrap_or(period.from.start_ms())
    }

    /// The present tags of an environment, each with the revision at which it had the tag for the first time.
    pub fn present(&self, environment: &str) -> BTreeMap<Tag, Revision> {
        let last = self.changes.get(environment).and_then(|changes| changes.last());
        let tags = last.iter().flat_map(|last| &last.tags);
        tags.filter_map(|tag| Some((*tag, self.first(environment, &[*tag])?.revision))).collect()
    }

    /// Whether an environment existed at any time of a period.
    pub fn existed(&self, environment: &str, period: Period) -> bool {
        let mut absences = self.absences.get(environment).into_iter().flatten();
        !absences.any(|(begin, end)| {
            begin.is_none_or(|ms| Day::of(ms) < period.from)
                && end.is_none_or(|ms| Day::of(ms) > period.until)
        })
    }

    /// When an environment got one of some tags for the first time.
    pub fn first(&self, environment: &str, tags: &[Tag]) -> Option<&TagChange> {
        self.changes.get(environment)?.iter().find(|change| change.has(tags))
    }

    /// The environments that had one of some tags at any time of a period; no name: the tenant.
    pub fn tagged_during(&self, tags: &[Tag], period: Period) -> BTreeSet<&str> {
        let had_tag = |changes: &[TagChange]| {
            let ends = changes.iter().skip(1).map(|next| Day::of(next.at_ms)).chain([period.until]);
            let mut spans = changes.iter().zip(ends).filter(|(change, _)| change.has(tags));
            spans.any(|(change, end)| Day::of(change.at_ms) <= period.until && end >= period.from)
        };
        let found = self.changes.iter().filter(|(_, changes)| had_tag(changes));
        found.map(|(name, _)| &**name).collect()
    }

    /// The parts of a period in which an environment had none of some tags. Without a name: in which nothing had one.
    pub fn gaps(&self, environment: &str, tags: &[Tag], period: Period) -> Vec<String> {
        let mut steps: Vec<(Revision, u64, &str, bool)> = vec![];
        for (name, changes) in &self.changes {
            if environment.is_empty() || **name == *environment {
                steps.extend(
                    changes.iter().map(|it| (it.revision, it.at_ms, &**name, it.has(tags))),
                );
            }
        }
        if steps.is_empty() || tags.contains(&Tag::Base) {
            return vec![];
        }
        steps.sort_unstable();
        // Each with its begin and end, if it has them.
        let (mut untagged, mut tagged) = (vec![(None, None)], BTreeSet::new());
        for (_, at_ms, name, has_tag) in steps {
            if has_tag {
                if let Some((_, end)) = untagged.last_mut() {
                    end.get_or_insert(at_ms);
                }
                tagged.insert(name);
            } else if tagged.remove(name) && tagged.is_empty() {
                untagged.push((Some(at_ms), None));
            }
        }
        let names: Vec<&str> = tags.iter().map(|tag| tag.name()).collect();
        let lacked = match environment {
            "" => format!("nothing had the scope tag {}", names.join(" or ")),
            name if names.len() == Tag::SETTABLE.len() => format!("{name} had no scope tag"),
            name => format!("{name} did not have the scope tag {}", names.join(" or ")),
        };
        untagged
            .retain(|times| !self.absences.get(environment).is_some_and(|all| all.contains(times)));
        let within = untagged.into_iter().filter(|(begin, end)| {
            begin.is_none_or(|begin| Day::of(begin) <= period.until)
                && end.is_none_or(|end| end > period.from.start_ms())
        });
        let each = within.filter_map(|span| match span {
            (None, Some(end)) if self.begin_ms.is_some() && Day::of(end) == period.from => None,
            (None, Some(end)) => Some(format!("{lacked} before {}", rfc3339(end))),
            (Some(begin), Some(end)) => {
                Some(format!("{lacked} from {} to {}", rfc3339(begin), rfc3339(end)))
            }
            (Some(begin), None) => Some(format!("{lacked} after {}", rfc3339(begin))),
            (None, None) => Some(lacked.clone()),
        });
        each.collect()
    }
}

#[cfg(test)]
mod tests {
    use meridian_core::time::DAY_MS;

    use super::*;
    use crate::record::{DailyRun, ScopeTags, TagChanges};
    use crate::report::Selection;
    use crate::standard::Standard;

    const SOX: &[Tag] = &[Tag::FinancialReporting];

    /// Each step is at noon of its day.
    fn records(steps: &[(&str, u32, &[Tag])]) -> Records {
        let mut records = Records::default();
        for (name, day, tags) in steps {
            let (revision, at_ms) = ((*day).into(), Day(*day).start_ms() + DAY_MS / 2);
            let (author, tags) = ("user:ann".into(), tags.iter().copied().collect());
            let TagChanges(changes) = records.tag_changes.entry((*name).into()).or_default();
            changes.push(TagChange { revision, at_ms, author, tags });
        }
        records
    }

    fn of(records: &Records, selection: &Selection, today: Day) -> (Scope, Period) {
        let mut scope = Scope::of(records, &Family::default(), today);
        let period =
            scope.choose_period(&selection.settable_tags(), selection.from, selection.until, today);
        (scope, period)
    }

    #[test]
    fn children_have_the_tags_of_their_parents_while_they_are_children() {
        let step = |name: &str, before: Option<&str>, day: u32| Move {
            name: name.into(),
            before: before.map(Into::into),
            revision: day.into(),
            at_ms: Day(day).start_ms() + DAY_MS / 2,
            author: "user:ben".into(),
        };
        let parents = [("prod", ""), ("old", "prod"), ("new", "old"), ("in", "prod"), ("out", "")];
        let family = Family {
            parents: parents.map(|(name, parent)| (name.into(), parent.into())).into(),
            moves: vec![
                step("new", None, 20),
                step("in", Some(""), 21),
                step("out", Some("prod"), 22),
                step("gone", None, 23),
                step("gone", Some("prod"), 24),
            ],
        };
        let scope = Scope::of(&records(&[("prod", 10, SOX)]), &family, Day(50));
        let days = |from, until| Period { from: Day(from), until: Day(until) };
        for (period, expected) in [
            (days(11, 19), &["old", "out", "prod"][..]),
            (days(23, 23), &["gone", "in", "new", "old", "prod"]),
            (days(25, 50), &["in", "new", "old", "prod"]),
        ] {
            assert_eq!(Vec::from_iter(scope.tagged_during(SOX, period)), expected, "{period}");
        }
        // An environment that does not exist lacks no tag.
        let gaps = ["old", "new", "gone", "in", "out"]
            .map(|name| scope.gaps(name, SOX, days(11, 50)).len());
        assert_eq!(gaps, [0, 0, 0, 1, 1]);
        assert!(!scope.existed("new", days(11, 19)) && scope.existed("new", days(11, 20)));
    }

    #[test]
    fn the_usual_period_is_a_year_and_begins_with_the_first_tag_of_the_standard() {
        let records = records(&[("crm", 100, &[Tag::PersonalData]), ("prod", 900, SOX)]);
        for (standard, until, expected) in [
            (Some(Standard::Sox), None, (900, 1_000)),
            (None, None, (636, 1_000)),
            (None, Some(200), (100, 200)),
            (Some(Standard::Sox), Some(2_000), (900, 1_000)),
            (Some(Standard::Sox), Some(500), (136, 500)),
        ] {
            let selection = Selection { standard, until: until.map(Day), ..Selection::default() };
            let (_, period) = of(&records, &selection, Day(1_000));
            assert_eq!((period.from.0, period.until.0), expected, "{selection:?}");
        }
    }

    #[test]
    fn each_time_without_the_tag_is_a_gap() {
        let steps = [("prod", 10, SOX), ("eu", 15, SOX), ("prod", 20, &[]), ("prod", 22, SOX)];
        let records = records(&[&steps[..], &[("prod", 30, &[Tag::PersonalData])]].concat());
        for (name, from, until, expected) in [
            ("prod", None, 19, &[][..]),
            ("prod", Some(10), 19, &["before 1970-01-11T12:00:00Z"]),
            ("prod", Some(11), 20, &["from 1970-01-21T12:00:00Z to 1970-01-23T12:00:00Z"]),
            ("prod", Some(23), 29, &[]),
            ("prod", Some(23), 40, &["after 1970-01-31T12:00:00Z"]),
            ("eu", None, 40, &["before 1970-01-16T12:00:00Z"]),
            ("", None, 40, &[]),
        ] {
            let (from, until) = (from.map(Day), Some(Day(until)));
            let selection = Selection { from, until, ..Selection::default() };
            let (scope, period) = of(&records, &selection, Day(50));
            let gaps = scope.gaps(name, SOX, period);
            let times: Vec<&str> =
                gaps.iter().filter_map(|gap| gap.split("sox:icfr ").nth(1)).collect();
            assert_eq!(times, expected, "{name} {period}");
        }
        let (scope, _) = of(&records, &Selection::default(), Day(50));
        let during =
            |from, until| scope.tagged_during(SOX, Period { from: Day(from), until: Day(until) });
        assert_eq!(
            [during(0, 9), during(30, 50), during(31, 50)],
            [[].into(), ["eu", "prod"].into(), ["eu"].into()]
        );
    }

    #[test]
    fn a_tag_of_an_earlier_version_counts_from_the_first_evaluation_after_it() {
        let mut records = Records::default();
        records.tags.insert("prod".into(), ScopeTags([(Tag::FinancialReporting, 7)].into()));
        for (day, revision) in [(3, 5), (4, 9), (5, 12)] {
            records.runs.insert(Day(day), DailyRun { revision, ..DailyRun::default() });
        }
        let (scope, period) = of(&records, &Selection::default(), Day(50));
        assert_eq!(period.from, Day(4));
        assert!(scope.first("prod", SOX).is_some_and(|first| first.author.is_empty()));
    }
}
