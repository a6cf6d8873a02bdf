//! Adding and changing rules, and rollouts.

use meridian_flags::definition::{
    Condition, FlagDefinition, Part, Percent, RampStep, RuleDefinition, reweigh,
};
use serde_json::Value;

use crate::attribute;
use crate::rejection::FlagRejection;
use crate::typed::{assignment, percent};

/// The name of the rule that a rollout creates.
pub(crate) const ROLLOUT: &str = "rollout";

/// Adds, changes or removes a rule. The texts are as they were typed; what is absent stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleChange {
    /// The name of the rule; a new one is tried after the others, but with a condition before
    /// those without one.
    pub rule: String,
    pub serve: Option<String>,
    /// `VARIANT=WEIGHT,..`
    pub split: Option<String>,
    /// `NAME=VALUE,..`, `NAME!=VALUE,..`, or a comparison such as `age<=17`.
    pub attributes: Vec<String>,
    pub segments: Vec<String>,
    /// JSON.
    pub condition: Option<String>,
    pub percent: Option<String>,
    pub by: Option<String>,
    /// The rule before which it is tried; empty means before all.
    pub before: Option<String>,
    pub enabled: Option<bool>,
    pub remove: bool,
}

/// Gives a variant to a share of the units. As few units as possible get another variant than before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rollout {
    /// The name of the rule; empty means `rollout`.
    pub rule: String,
    pub percent: Option<String>,
    /// Without it, the variant with the value `true`.
    pub variant: Option<String>,
    /// `TIME=PERCENT,..`
    pub ramp: Option<String>,
    /// `VARIANT=WEIGHT,..`
    pub split: Option<String>,
    pub by: Option<String>,
    /// The variant of the units outside of the share. It becomes the default of the flag.
    pub others: Option<String>,
    /// Whether a disabled flag is enabled, too.
    pub enable: bool,
}

impl RuleChange {
    pub(crate) fn apply(
        &self,
        flag: &mut FlagDefinition,
        notices: &mut Vec<String>,
    ) -> Result<(), FlagRejection> {
        let held = flag.rules.iter().position(|rule| rule.name == self.rule);
        if self.remove {
            let held = held.ok_or_else(|| no_rule(&self.rule))?;
            flag.rules.remove(held);
            return Ok(());
        }
        let mut rule = match held {
            Some(at) => flag.rules.remove(at),
            None => new_rule(&self.rule),
        };
        self.change(&mut rule, notices)?;
        let place = match self.before.as_deref() {
            None => held.unwrap_or_else(|| usual_place(flag, &rule)),
            Some("") => 0,
            Some(other) => {
                let place = flag.rules.iter().position(|rule| rule.name == other);
                place.ok_or_else(|| no_rule(other))?
            }
        };
        flag.rules.insert(place, rule);
        Ok(())
    }

    fn change(
        &self,
        rule: &mut RuleDefinition,
        notices: &mut Vec<String>,
    ) -> Result<(), FlagRejection> {
        if let Some(variant) = &self.serve {
            rule.serve = Some(variant.clone());
            (rule.split, rule.logic) = (None, None);
        }
        if let Some(weights) = &self.split {
            set_split(rule, weights)?;
        }
        if let Some(condition) = self.condition(notices)? {
            rule.condition = Some(condition);
        }
        if let Some(share) = &self.percent {
            rule.percent = Some(percent(share)?);
            rule.ramp = None;
        }
        if let Some(by) = &self.by {
            rule.by = Some(by.clone());
        }
        if let Some(enabled) = self.enabled {
            rule.enabled = (!enabled).then_some(false);
        }
        Ok(())
    }

    /// The conditions of the request together.
    fn condition(&self, notices: &mut Vec<String>) -> Result<Option<Condition>, FlagRejection> {
        let mut conditions = vec![];
        if let Some(text) = &self.condition {
            let condition = serde_json::from_str(text);
            conditions.push(condition.map_err(|error| FlagRejection::Input {
                why: format!("--if: {error}"),
                example: r#"for example {"attribute": "country", "in": ["DE", "FR"]}"#,
            })?);
        }
        for text in &self.attributes {
            conditions.push(attribute::condition(text, notices)?);
        }
        conditions.extend(self.segments.iter().cloned().map(Condition::Segment));
        Ok(match conditions.pop() {
            Some(last) if !conditions.is_empty() => {
                conditions.push(last);
                Some(Condition::All(conditions))
            }
            only => only,
        })
    }
}

impl Rollout {
    pub(crate) fn apply(
        &self,
        name: &str,
        flag: &mut FlagDefinition,
        now_s: i64,
        notices: &mut Vec<String>,
    ) -> Result<(), FlagRejection> {
        if let Some(variant) = &self.others {
            flag.default = Some(Some(variant.clone()));
        }
        if self.enable && flag.enabled == Some(false) {
            flag.enabled = Some(true);
        }
        let rule = Some(&*self.rule).filter(|rule| !rule.is_empty()).unwrap_or(ROLLOUT);
        let at = flag.rules.iter().position(|held| held.name == rule);
        let at = at.unwrap_or_else(|| {
            flag.rules.push(new_rule(rule));
            flag.rules.len() - 1
        });
        self.change(name, flag, at, now_s)?;
        notices.extend(notice_about_others(flag, at));
        if flag.rules.get(at).is_some_and(is_limited_split) {
            notices.push(
                "the rule splits this share among its variants; --variant NAME serves only one"
                    .into(),
            );
        }
        Ok(())
    }

    /// Changes the rule at a position.
    fn change(
        &self,
        name: &str,
        flag: &mut FlagDefinition,
        at: usize,
        now_s: i64,
    ) -> Result<(), FlagRejection> {
        let hashing = flag.hashing.unwrap_or_default();
        let rest = flag.default.clone().flatten().unwrap_or_default();
        let variant = self.variant.clone().or_else(|| {
            let mut variants = flag.variants.iter();
            let on = variants.find(|(_, value)| **value == Value::Bool(true));
            on.map(|(name, _)| name.clone())
        });
        let is_last = at + 1 == flag.rules.len();
        let Some(rule) = flag.rules.get_mut(at) else {
            return Err(no_rule(&self.rule));
        };
        if let Some(by) = &self.by {
            rule.by = Some(by.clone());
        }
        if let Some(weights) = &self.split {
            if let Some((seed, parts)) = rule.share_as_split(name, hashing, &rest, now_s) {
                rule.seed = Some(seed).filter(|seed| seed != name);
                rule.split = Some(parts);
            }
            (rule.percent, rule.ramp) = (None, None);
            return set_split(rule, weights);
        }
        // A share of a split stays a split, so that users keep their variants. The others get the default variant, as they would
        // after the last rule.
        if let (Some(_), Some(share), Some(variant)) = (&rule.split, &self.percent, &variant)
            && is_last
            && !rest.is_empty()
            && *variant != rest
            && rule.percent.is_none()
            && rule.ramp.is_none()
        {
            let share = percent(share)?.thousandths;
            let weights = [(variant.clone(), share), (rest, Percent::WHOLE.thousandths - share)];
            return set_weights(rule, &weights.map(Part::from));
        }

        // A split that is limited to a share, as in an experiment, only gets another share.
        if (rule.serve.is_none() && !is_limited_split(rule)) || self.variant.is_some() {
            rule.serve = Some(variant.ok_or_else(|| FlagRejection::Input {
                why: "the flag has no variant with the value true; choose one".into(),
                example: "--variant NAME",
            })?);
            (rule.split, rule.logic) = (None, None);
        }
        match &self.ramp {
            Some(steps) => {
                rule.ramp = Some(steps.split(',').map(ramp_step).collect::<Result<_, _>>()?);
                rule.percent = None;
            }
            None => {
                rule.percent = Some(percent(self.percent.as_deref().unwrap_or_default())?);
                rule.ramp = None;
            }
        }
        Ok(())
    }
}

/// The position of a new rule. One with a condition precedes the general rollout, which would
/// otherwise decide for a part of the users that the condition names.
fn usual_place(flag: &FlagDefinition, new: &RuleDefinition) -> usize {
    let general = flag.rules.iter().position(|rule| rule.condition.is_none());
    general.filter(|_| new.condition.is_some()).unwrap_or(flag.rules.len())
}

/// A share of the default variant limits nothing, if no later rule gives the other users something else.
fn notice_about_others(flag: &FlagDefinition, at: usize) -> Option<String> {
    let rule = flag.rules.get(at)?;
    let variant = rule.serve.as_ref()?;
    let is_last = flag.rules.iter().skip(at + 1).all(|later| later.enabled == Some(false));
    let is_default = flag.default.as_ref()?.as_ref() == Some(variant);
    (is_last && is_default && rule.percent != Some(Percent::WHOLE)).then(|| {
        format!("the share has no effect: the other users get {variant:?}, too, because it is the default variant")
    })
}

fn is_limited_split(rule: &RuleDefinition) -> bool {
    rule.split.is_some() && (rule.percent.is_some() || rule.ramp.is_some())
}

fn new_rule(name: &str) -> RuleDefinition {
    RuleDefinition { name: name.to_owned(), ..RuleDefinition::default() }
}

fn no_rule(name: &str) -> FlagRejection {
    FlagRejection::NoRule { name: name.to_owned() }
}

fn ramp_step(text: &str) -> Result<RampStep, FlagRejection> {
    let (at, text) = assignment(text, "a time with a share")?;
    Ok(RampStep {
        at: at.parse().map_err(|error: String| FlagRejection::input(error))?,
        percent: percent(text)?,
    })
}

/// Sets the weights of a split. If the rule has one, only as many units as necessary get another variant.
fn set_split(rule: &mut RuleDefinition, weights: &str) -> Result<(), FlagRejection> {
    let weights = weights.split(',').map(|text| {
        let (name, weight) = assignment(text, "a variant with a weight")?;
        let weight = weight
            .parse()
            .map_err(|_| FlagRejection::input(format!("{weight:?} is not a whole number")))?;
        Ok(Part { name: name.to_owned(), weight })
    });
    let weights: Vec<Part> = weights.collect::<Result<_, FlagRejection>>()?;
    set_weights(rule, &weights)
}

fn set_weights(rule: &mut RuleDefinition, weights: &[Part]) -> Result<(), FlagRejection> {
    let parts = rule.split.take().unwrap_or_default();
    let parts =
        reweigh(&parts, weights).map_err(|error| FlagRejection::input(error.to_string()))?;
    rule.split = Some(parts);
    (rule.serve, rule.logic) = (None, None);
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_flags::{Context, FlagSet};
    use serde_json::json;

    use super::*;

    /// Performs `rule NAME FIELD=TEXT ..` or `rollout FIELD=TEXT ..`, and returns the notices.
    fn perform(flag: &mut FlagDefinition, line: &str) -> Result<Vec<String>, FlagRejection> {
        let field = |name: &str| {
            let mut fields = line.split(' ').filter_map(|word| word.split_once('='));
            fields.find(|(field, _)| *field == name).map(|(_, text)| text.to_owned())
        };
        let (words, mut notices) = (line.split(' ').collect::<Vec<_>>(), vec![]);
        if words[0] == "rule" {
            let rule = RuleChange {
                rule: words[1].into(),
                serve: field("serve"),
                attributes: field("attribute").into_iter().collect(),
                segments: field("segment").into_iter().collect(),
                percent: field("percent"),
                before: field("before"),
                enabled: words.contains(&"disable").then_some(false),
                remove: words.contains(&"remove"),
                ..RuleChange::default()
            };
            rule.apply(flag, &mut notices)?;
        } else {
            let rollout = Rollout {
                rule: field("rule").unwrap_or_default(),
                percent: field("percent"),
                variant: field("variant"),
                ramp: field("ramp"),
                split: field("split"),
                by: field("by"),
                others: field("others"),
                enable: false,
            };
            rollout.apply("basket", flag, 0, &mut notices)?;
        }
        Ok(notices)
    }

    fn flag(default: &str) -> FlagDefinition {
        let flag = json!({"variants": {"on": true, "off": false}, "default": default});
        serde_json::from_value(flag).unwrap()
    }

    /// Performs operations on a flag, and returns its rules.
    fn rules(lines: &[&str]) -> Result<Value, FlagRejection> {
        let mut flag = flag("off");
        for line in lines {
            perform(&mut flag, line)?;
        }
        Ok(json!(flag.rules))
    }

    #[test]
    fn a_share_of_the_default_variant_is_reported() {
        for (default, line, is_reported) in [
            ("on", "rollout percent=10", true),
            ("off", "rollout percent=10 variant=off", true),
            ("on", "rollout percent=10 others=off", false),
            ("on", "rollout percent=100", false),
            ("off", "rollout percent=10", false),
        ] {
            let notices = perform(&mut flag(default), line).unwrap();
            assert_eq!(notices.len(), usize::from(is_reported), "{line}: {notices:?}");
        }
    }

    #[test]
    fn another_share_of_a_limited_split_keeps_the_split() {
        let after = |line| rules(&["rollout split=on=1,off=1", "rule rollout percent=30", line]);
        let expected =
            json!([{"name": "rollout", "percent": 60, "split": [["on", 1], ["off", 1]]}]);
        assert_eq!(after("rollout percent=60").unwrap(), expected);
        assert_eq!(after("rollout percent=60 variant=on").unwrap()[0]["serve"], "on");
    }

    #[test]
    fn rules_are_added_changed_moved_and_removed() {
        let found = rules(&[
            "rule staff serve=on attribute=team=qa segment=staff",
            "rollout percent=10",
            "rule first serve=off attribute=country=DE,FR before=staff",
            "rollout percent=25% by=company",
        ]);
        let expected = json!([
            {"name": "first", "if": {"attribute": "country", "in": ["DE", "FR"]}, "serve": "off"},
            {"name": "staff", "if": {"all": [{"attribute": "team", "equals": "qa"}, {"segment": "staff"}]}, "serve": "on"},
            {"name": "rollout", "percent": 25, "by": "company", "serve": "on"},
        ]);
        assert_eq!(found.unwrap(), expected);
        let left = rules(&["rule a serve=on", "rule a remove"]);
        assert_eq!(left.unwrap(), json!([]));
        assert_eq!(rules(&["rule a remove"]), Err(no_rule("a")));
    }

    #[test]
    fn an_exclusion_holds_whenever_it_is_added() {
        let exclusion = "rule no-us serve=off attribute=country=US";
        // The numbers of 1,000 users who get the feature, in the US and in Germany.
        let served = |lines: &[&str]| {
            let flag = json!({"variants": {"on": true, "off": false}, "default": "off", "rules": rules(lines).unwrap()});
            let set = json!({"flags": {"basket": flag}});
            let set = FlagSet::compile(&serde_json::from_value(set).unwrap()).unwrap();
            ["US", "DE"].map(|country| {
                let is_on = |user: &i32| {
                    let mut context = Context::new(&format!("user-{user}"));
                    context.set("country", json!(country));
                    set.evaluate("basket", &context, 0).unwrap().value() == Some(&json!(true))
                };
                (0..1_000).filter(is_on).count()
            })
        };
        for release in [
            &["rollout percent=50"][..],
            &["rollout percent=100"],
            &["rollout split=on=1,off=1"],
            &["rollout ramp=1970-01-01T00:00:00Z=30"],
            &["rollout percent=10 rule=early", "rollout percent=40"],
            &["rule staff serve=on attribute=team=qa", "rule all serve=on percent=20"],
        ] {
            let [before, others] = served(release);
            assert!(before > 100, "{release:?}");
            for at in 0..=release.len() {
                let lines = [&release[..at], &[exclusion], &release[at..]].concat();
                assert_eq!(served(&lines), [0, others], "{lines:?}");
            }
        }
    }

    #[test]
    fn only_a_new_rule_without_a_named_place_passes_the_rollout() {
        let found = rules(&[
            "rule a serve=on segment=a",
            "rollout percent=10",
            "rule rest serve=off",
            "rule late serve=on segment=late before=rest",
            "rule b serve=on segment=b",
            "rule late segment=later",
        ]);
        let found: Vec<RuleDefinition> = serde_json::from_value(found.unwrap()).unwrap();
        let names: Vec<&str> = found.iter().map(|rule| &*rule.name).collect();
        assert_eq!(names, ["a", "b", "rollout", "late", "rest"]);
    }

    #[test]
    fn a_rollout_can_be_prepared_behind_a_kill_switch() {
        for first in [
            "rule all serve=off",
            "rule all serve=off percent=99",
            "rollout split=on=10,off=90 rule=all",
            "rule all serve=off segment=staff",
        ] {
            let rules = rules(&[first, "rollout split=on=1,off=1"]).unwrap();
            assert_eq!(rules[1]["name"], "rollout", "{first}");
        }
        let reset = rules(&[
            "rollout percent=50",
            "rule all serve=off before=rollout",
            "rollout percent=0",
        ]);
        assert_eq!(reset.unwrap()[1]["percent"], 0);
        let changed = rules(&["rule all serve=off", "rollout rule=all split=on=1,off=1"]);
        assert_eq!(changed.unwrap(), json!([{"name": "all", "split": [["on", 1], ["off", 1]]}]));
    }

    #[test]
    fn users_keep_their_variants_when_a_share_becomes_a_split_and_back() {
        let definitions = |lines: &[&str]| {
            let flag = json!({"variants": {"on": true, "off": false}, "default": "off", "rules": rules(lines).unwrap()});
            let set = json!({"flags": {"basket": flag}});
            FlagSet::compile(&serde_json::from_value(set).unwrap()).unwrap()
        };
        let served = |set: &FlagSet| -> Vec<bool> {
            let users = (0..1_000).map(|user| Context::new(&format!("user-{user}")));
            let value = |context: Context| {
                set.evaluate("basket", &context, 0).unwrap().value() == Some(&json!(true))
            };
            users.map(value).collect()
        };
        let steps = [
            "rollout percent=40",
            "rollout split=on=50,off=50",
            "rollout percent=60",
            "rollout split=on=3,off=1",
            "rollout percent=100",
        ];
        let mut before = vec![false; 1_000];
        for (count, share) in [40, 50, 60, 75, 100].into_iter().enumerate() {
            let now = served(&definitions(&steps[..=count]));
            let on = now.iter().filter(|on| **on).count();
            assert!(on.abs_diff(share * 10) < 50, "{on} of 1,000 have {share} %");
            let lost = before.iter().zip(&now).filter(|(before, now)| **before && !**now).count();
            assert_eq!(lost, 0, "{}", steps[count]);
            before = now;
        }
    }

    #[test]
    fn a_split_keeps_as_many_users_as_possible() {
        let found = rules(&["rollout split=on=10,off=90", "rollout split=on=20,off=80"]);
        assert_eq!(found.unwrap()[0]["split"], json!([["on", 1], ["off", 8], ["on", 1]]));
        assert!(rules(&["rollout split=on=0"]).is_err());
        assert!(rules(&["rollout percent=101"]).is_err());
        let ramp = rules(&["rollout ramp=2026-12-01T08:00:00Z=1,2026-12-02T08:00:00Z=50"]);
        assert_eq!(ramp.unwrap()[0]["ramp"][1]["percent"], json!(50));
    }
}
