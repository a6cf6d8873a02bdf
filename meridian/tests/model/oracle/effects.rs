//! A value changes only by a record of the history, also without protection. Whoever looks at the record later sees what readers got.

use serde_json::Value;

use super::verdict::Interval;
use super::view::{Difference, Object};
use super::{Violation, plan};
use crate::api::text;
use crate::reach::Reached;
use crate::script::Call;

#[derive(Default)]
pub struct Effects {
    /// The ID of the newest record, with the differences that it has certainly caused.
    newest: Option<(String, Vec<Difference>)>,
}

impl Effects {
    pub fn check(&mut self, interval: &Interval<'_>) -> Result<(), Violation> {
        let mut values = interval.differences.iter().filter(|it| is_of_value(it));
        self.newest = match interval.records()[..] {
            [] => match values.next() {
                Some(value) => {
                    return Err(Violation::new("a value changed without a record", value));
                }
                None => None,
            },
            [record] => Some((text(&record["id"]).to_owned(), values.cloned().collect())),
            _ => None,
        };
        Ok(())
    }

    /// Judges the plan of the newest record. Only `root` certainly sees all of it.
    pub fn check_plan(
        &self,
        Call { actor, method, request, .. }: &Call,
        plan: &Value,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let Some((id, differences)) = &self.newest else { return Ok(()) };
        if actor != "root" || method != "Change.Plan" || request["applied"] != **id {
            return Ok(());
        }

        let is_shown = |it: &&Difference| plan::has_effect(plan, &it.spot.environment, it, true);
        if let Some(hidden) = differences.iter().find(|it| !is_shown(it)) {
            let details = format!("{hidden} by {id}\n# effects: {}", plan["effects"]);
            return Err(Violation::new("the effect of a record lacks a difference", details));
        }
        if !differences.is_empty() {
            reached.count("effect of a record");
        }
        Ok(())
    }
}

/// Secrets can be written without a record. That can mask the texts of `limits`, or make it unreadable.
fn is_of_value(difference: &Difference) -> bool {
    let Object::Document { name, .. } = difference.spot.object else { return false };
    let has_text =
        [&difference.before, &difference.after].into_iter().flatten().any(Value::is_string);
    !difference.is_of_whole_object && !difference.is_new && (name == "flags" || !has_text)
}
