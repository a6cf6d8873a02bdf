//! When environments had which tags, and which parts of a period that leaves open.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::revision::Revision;

use crate::day::{Day, Period, time};
use crate::record::{Records, TagChange};
use crate::tag::Tag;

/// The tags of a tenant over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// By environment, oldest first; no environment: the tenant.
    pub changes: BTreeMap<Box<str>, Vec<TagChange>>,
    /// Whether the period begins with the first tag, and not at midnight. Then the hours before it are not missing.
    pub begins_with_tag: bool,
}

impl TagChange {
    fn has(&self, tags: &[Tag]) -> bool {
        tags.iter().any(|tag| self.tags.contains(tag))
    }
}

impl Scope {
    /// The scope, and the period of a report: unless the request says otherwise, 365 days until today, but none before the first tag.
    pub fn of(
        records: &Records,
        tags: &[Tag],
        (from, until): (Option<Day>, Option<Day>),
        today: Day,
    ) -> (Self, Period) {
        let names: BTreeSet<&Box<str>> =
            records.tags.keys().chain(records.tag_changes.keys()).collect();
        let each =
            names.into_iter().map(|name| (name.clone(), records.changes_of_tags(name, today)));
        let mut scope = Self { changes: each.collect(), begins_with_tag: false };
        let mut period = Period::year_until(until.map_or(today, |until| until.min(today)));
        let firsts = scope.changes.keys().filter_map(|name| scope.first(name, tags));
        let first = firsts.map(|change| Day::of(change.at_ms)).min();
        match (from, first) {
            (Some(from), _) => period.from = from,
            (None, Some(first)) if period.contains(first) => {
                period.from = first;
                scope.begins_with_tag = true;
            }
            (None, _) => {}
        }
        (scope, period)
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
        let within = untagged.into_iter().filter(|(begin, end)| {
            begin.is_none_or(|begin| Day::of(begin) <= period.until)
                && end.is_none_or(|end| end > period.from.start_ms())
        });
        let each = within.filter_map(|span| match span {
            (None, Some(end)) if self.begins_with_tag && Day::of(end) == period.from => None,
            (None, Some(end)) => Some(format!("{lacked} before {}", time(end))),
            (Some(begin), Some(end)) => {
                Some(format!("{lacked} from {} to {}", time(begin), time(end)))
            }
            (Some(begin), None) => Some(format!("{lacked} after {}", time(begin))),
            (None, None) => Some(lacked.clone()),
        });
        each.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::day::DAY_MS;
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
        Scope::of(records, &selection.settable_tags(), (selection.from, selection.until), today)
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
