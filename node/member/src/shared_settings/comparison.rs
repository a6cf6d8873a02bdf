//! Compares the settings that the members have published.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use meridian_store::command::MemberRecord;

use super::values::DIGEST_MARK;

/// A setting that has several values. `Display` names it, and the members with each value.
#[derive(Debug)]
pub struct Difference {
    /// The key in the settings file.
    pub key: String,
    /// Each value with the names of its members, the most common one first.
    groups: Vec<(String, Vec<String>)>,
}

/// All settings that differ, by their keys.
pub fn differences(records: &[MemberRecord]) -> Vec<Difference> {
    let mut settings: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for record in records {
        for (key, value) in &record.settings {
            settings.entry(key).or_default().entry(value).or_default().push(&record.name);
        }
    }

    let differing = settings.into_iter().filter(|(_, values)| values.len() > 1);
    let differences = differing.map(|(key, values)| {
        let group = |(value, mut names): (&str, Vec<&str>)| {
            names.sort_unstable();
            (value.to_owned(), names.into_iter().map(str::to_owned).collect::<Vec<_>>())
        };
        let mut groups: Vec<_> = values.into_iter().map(group).collect();
        groups.sort_by_key(|(_, names)| (Reverse(names.len()), names.first().cloned()));
        Difference { key: key.to_owned(), groups }
    });
    differences.collect()
}

impl Difference {
    /// Whether a member lacks the most common value. All do if two values are equally common.
    pub fn deviates(&self, member: &str) -> bool {
        let size = |rank: usize| self.groups.get(rank).map(|(_, names)| names.len());
        let mut unusual = self.groups.iter().skip((size(0) > size(1)).into());
        unusual.any(|(_, names)| names.iter().any(|name| name == member))
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is", self.key)?;
        let mut seen = vec![];
        for (value, names) in &self.groups {
            let shown = value.split(DIGEST_MARK).next().unwrap_or_default();
            let link = if seen.is_empty() { "" } else { ", but" };
            let content = if seen.contains(&shown) { " with other content" } else { "" };
            write!(f, "{link} {shown}{content} on {}", names.join(" and "))?;
            seen.push(shown);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The differences of members m1, m2, ... with these values. An empty one is not published.
    fn compare(values: &[&str]) -> Vec<String> {
        let record = |(number, value): (u32, &&str)| MemberRecord {
            name: format!("m{number}"),
            settings: Vec::from_iter((!value.is_empty()).then(|| ("k".into(), (*value).into()))),
            ..MemberRecord::default()
        };
        let records: Vec<_> = (1..).zip(values).map(record).collect();
        let describe = |it: &Difference| {
            let names = records.iter().map(|record| &record.name).filter(|name| it.deviates(name));
            format!("{it}: {:?}", names.collect::<Vec<_>>())
        };
        differences(&records).iter().map(describe).collect()
    }

    #[test]
    fn the_members_without_the_most_common_value_deviate() {
        assert_eq!(compare(&["4", "8", "8"]), [r#"k is 8 on m2 and m3, but 4 on m1: ["m1"]"#]);
        assert_eq!(compare(&["8", "4"]), [r#"k is 8 on m1, but 4 on m2: ["m1", "m2"]"#]);
    }

    #[test]
    fn a_member_that_publishes_nothing_is_no_difference() {
        assert!(compare(&["8", "", "8"]).is_empty());
    }

    #[test]
    fn digests_are_not_shown() {
        assert_eq!(
            compare(&["1 entry#aa", "1 entry#aa", "1 entry#bb"]),
            [r#"k is 1 entry on m1 and m2, but 1 entry with other content on m3: ["m3"]"#]
        );
    }
}
