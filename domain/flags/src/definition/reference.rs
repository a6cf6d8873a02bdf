//! The names that definitions refer to.

use super::{Condition, FlagDefinition, SegmentDefinition};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference<'d> {
    Flag(&'d str),
    Segment(&'d str),
    Group(&'d str),
}

impl FlagDefinition {
    pub fn references(&self) -> Vec<Reference<'_>> {
        let mut found: Vec<Reference<'_>> = vec![];
        for requirement in self.requires.iter().flatten() {
            found.push(Reference::Flag(&requirement.flag));
        }
        for condition in self.rules.iter().filter_map(|rule| rule.condition.as_ref()) {
            condition.add_references(&mut found);
        }
        found
    }
}

impl SegmentDefinition {
    pub fn references(&self) -> Vec<Reference<'_>> {
        let mut found = vec![];
        if let Some(condition) = &self.condition {
            condition.add_references(&mut found);
        }
        found
    }
}

impl Condition {
    fn add_references<'d>(&'d self, found: &mut Vec<Reference<'d>>) {
        match self {
            Self::All(conditions) | Self::Any(conditions) => {
                for condition in conditions {
                    condition.add_references(found);
                }
            }
            Self::Not(condition) => condition.add_references(found),
            Self::Segment(name) => found.push(Reference::Segment(name)),
            Self::Flag { flag, .. } => found.push(Reference::Flag(flag)),
            Self::Slot { group, .. } => found.push(Reference::Group(group)),
            Self::Attribute { .. } | Self::After(_) | Self::Before(_) | Self::Logic(_) => {}
        }
    }
}
