//! Prints the plan of a change: edits, affected documents and instances, violations and missing approvals.

use std::collections::BTreeMap;

use meridian_client::config::api;
use meridian_domain::config::rejection::count_of_approvals;
use serde_json::{Value, json};

use super::show::{difference_json, differences, items, items_json, time};
use super::{description, effect, excerpt, on_call};
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::terminal::person;

/// The beginning of the warning of a plan in which some edits are not checked.
pub(crate) const INCOMPLETE: &str = "this plan is incomplete";

pub(crate) fn is_incomplete(plan: &api::PlanChangeResponse) -> bool {
    plan.warnings.iter().any(|warning| warning.starts_with(INCOMPLETE))
}

/// Prints the effect of a change.
pub(crate) fn plan(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    let mut shown = plan_json(plan);
    if let Some(fields) = shown.as_object_mut().filter(|_| is_incomplete(plan)) {
        fields.insert("incomplete".into(), true.into());
    }

    let is_scheduled = plan.conditions.as_ref().is_some_and(|it| it.not_before_unix_ms != 0);
    out.show(&shown, |out| {
        if is_incomplete(plan) {
            out.line(INCOMPLETE)?;
        } else if plan.items.is_empty() && is_scheduled {
            // The end of a sale changes nothing yet.
            out.line("no changes")?;
            description::print(out, plan.description.as_ref())?;
        } else if plan.items.is_empty() {
            out.line("no changes")?;
            description::plan_hints(plan.description.as_ref()).try_for_each(|it| out.aside(it))?;
        } else if plan.description.is_some() {
            description::print(out, plan.description.as_ref())?;
            out.aside("")?;
        }
        items(out, &plan.items)?;
        effects(out, plan)?;
        rest_of_plan(out, plan)
    })
}

/// Prints what environments get: documents, and where the change does not arrive.
pub(crate) fn effects(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    let affected = plan.effects.len() as u64 + plan.effects_hidden;
    if affected > 0 {
        let s = if affected == 1 { "" } else { "s" };
        let checked = plan.checked;
        out.line(format!("\naffects {affected} effective document{s} ({checked} checked):"))?;
    }
    for effect in &plan.effects {
        let target = [&effect.environment, &effect.region, &effect.labels];
        let document = effective_document_name(&effect.application, &effect.document, target);
        out.line(plain(&match effect.revision_label.as_str() {
            "" => document,
            label => format!("{document}, for programs on label {label}"),
        }))?;
        differences(out, &effect.differences)?;
    }
    if plan.effects_hidden > 0 {
        out.line(format!("and {} that you may not read", plan.effects_hidden))?;
    }
    for note in effect::notes(plan) {
        out.line(out.colour(&plain(&format!("note: {note}")), false))?;
    }
    Ok(())
}

/// Prints who would notice a change, and what it needs.
fn rest_of_plan(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    instances(out, plan)?;
    running_revisions(out, plan)?;
    reassigned_users(out, plan)?;
    on_call::print(out, &plan.on_call)?;
    replaced_keys(plan).try_for_each(|line| out.line(line))?;
    for change in &plan.aborts_rollouts {
        let line = format!("aborts the rollout of {change}");
        out.line(out.colour(&plain(&line), false))?;
    }
    violations(out, &plan.violations)?;
    for line in needs(plan) {
        out.line(line)?;
    }
    for moved in &plan.moved {
        let moved = moved.trim_start_matches("meridian: ");
        let line = format!("changed since the proposal: {moved}");
        out.line(out.colour(&plain(&line), false))?;
    }
    for problem in &plan.problems {
        let line = format!("problem: {problem}");
        out.line(out.colour(&plain(&line), false))?;
    }
    for remark in &plan.remarks {
        let verb = if remark.declined { "declined it" } else { "commented" };
        out.line(plain(&format!(
            "{} {verb}: {}",
            person::shown(&remark.who_name, &remark.who),
            remark.text
        )))?;
    }
    // An edit that nobody proposed cannot be approved, so its name and hash would mislead.
    if plan.author.is_empty() {
        return Ok(());
    }
    let approvers: Vec<_> =
        plan.approvals.iter().map(|one| person::shown(&one.who_name, &one.who)).collect();
    let approved = match approvers.len() {
        0 => "not approved yet".into(),
        _ => format!("approved by {}", approvers.join(", ")),
    };
    out.line(plain(&format!(
        "proposed by {}, {approved}",
        person::shown(&plan.author_name, &plan.author)
    )))?;
    for (name, text) in [("reason", &plan.reason), ("ticket", &plan.ticket)] {
        if !text.is_empty() {
            out.line(plain(&format!("{name}: {text}")))?;
        }
    }
    match plan.trigger.as_str() {
        "approval" => out.line(out.colour("the last approval applies it at once", false))?,
        "time" => out.line("once approved, it is applied at its time")?,
        "request" => out.line("approving does not apply it")?,
        // A member of an earlier version.
        _ => {}
    }
    Ok(out.line(format!("change {} hash {}", plan.id, hash_of(plan)))?)
}

/// The conditions of a change. One approval counts for all environments, so those with the same numbers share a line.
pub(crate) fn needs(plan: &api::PlanChangeResponse) -> Vec<String> {
    let (approvals, others) = match &plan.conditions {
        Some(all) => {
            let others = api::ChangeConditions { approvals: vec![], ..all.clone() };
            (all.approvals.clone(), meridian_proto::api::change::needs(&others))
        }
        None => older_members::needs(plan),
    };

    let mut protected: BTreeMap<(u32, u32), Vec<&str>> = BTreeMap::new();
    for one in &approvals {
        protected.entry((one.needed, one.given)).or_default().push(&one.environment);
    }
    let approvals = protected.iter().map(|((needed, given), names)| {
        let (needed, s) = (count_of_approvals(*needed), if names.len() == 1 { "" } else { "s" });
        format!("{needed} by others for environment{s} {}, has {given}", names.join(", "))
    });
    approvals.chain(others).map(|need| plain(&format!("needs {need}"))).collect()
}

/// The hash that includes the effect, if the member knows one.
pub(crate) fn hash_of(plan: &api::PlanChangeResponse) -> &str {
    if plan.effect_hash.is_empty() { &plan.hash } else { &plan.effect_hash }
}

/// Prints violations. A mistake that several environments, regions or labels inherit is one line.
pub(crate) fn violations(out: &mut Out, all: &[api::ChangeViolation]) -> Result<(), Failure> {
    let mistake =
        |one: &api::ChangeViolation| api::ChangeViolation { target: String::new(), ..one.clone() };
    let mut shown: Vec<(api::ChangeViolation, usize)> = vec![];
    for one in all {
        match shown.iter_mut().find(|(known, _)| mistake(known) == mistake(one)) {
            Some((_, more)) => *more += 1,
            None => shown.push((one.clone(), 0)),
        }
    }
    for (mut one, more) in shown {
        if more > 0 {
            one.target += &format!(" and {more} more");
        }
        violation(out, &one)?;
    }
    Ok(())
}

/// Prints a violation of a schema.
pub(crate) fn violation(out: &mut Out, violation: &api::ChangeViolation) -> Result<(), Failure> {
    let path = match violation.path.as_str() {
        // The whole document.
        "" => String::new(),
        path => format!(": {path}"),
    };
    let from = match violation.layer.as_str() {
        "" => String::new(),
        layer => format!(" (from {layer})"),
    };
    let value = match violation.value.as_str() {
        "" => String::new(),
        value => format!(", found {}", excerpt::shorten(value)),
    };
    let line = format!(
        "violation: {} in {}{path}{from}: {}{value}",
        violation.document, violation.target, violation.rule
    );
    Ok(out.line(out.colour(&plain(&line), false))?)
}

/// The name of an effective document with its environment, region and labels.
pub(crate) fn effective_document_name(
    application: &str,
    document: &str,
    target: [&String; 3],
) -> String {
    let mut name = format!("{application}/{document}");
    for (what, value) in ["environment", "region", "labels"].iter().zip(target) {
        if !value.is_empty() {
            name += &format!(" {what} {value}");
        }
    }
    name
}

/// Prints the live instances that follow affected documents, and the members that did not respond.
fn instances(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    let count = plan.instances_count;
    if count > 0 {
        let s = if count == 1 { "" } else { "s" };
        let colon = if plan.instances.is_empty() { "" } else { ":" };
        out.line(format!("\naffects {count} live instance{s}{colon}"))?;
    }
    let is_table = out.is_table();
    let mut rows = vec![];
    for instance in &plan.instances {
        let target = [&instance.environment, &instance.region, &instance.labels];
        let document = effective_document_name(&instance.application, &instance.document, target);
        let since = time(instance.since_unix_ms);
        if is_table {
            let (who, from) = (instance.who.clone(), instance.address.clone());
            let row = [document, who, from, instance.member.clone(), since];
            rows.push(row.iter().map(|cell| plain(cell)).collect());
            continue;
        }
        let from = match instance.address.as_str() {
            "" => String::new(),
            address => format!(" from {address}"),
        };
        let (who, member) = (&instance.who, &instance.member);
        let line = format!("{document}: {who}{from} at member {member} since {since}");
        out.line(plain(&line))?;
    }
    if !rows.is_empty() {
        let header = ["DOCUMENT", "WHO", "FROM", "MEMBER", "SINCE"];
        out.table(&header, rows)?;
    }
    let more = count.saturating_sub(plan.instances.len() as u64);
    if more > 0 && !plan.instances.is_empty() {
        out.line(format!("and {more} more"))?;
    }
    for member in &plan.unheard {
        let line = format!("member {member} did not respond: it may have more affected instances");
        out.line(out.colour(&plain(&line), false))?;
    }
    Ok(())
}

/// Prints what the instances of affected documents use now.
fn running_revisions(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    for running in plan.running.iter().filter(|running| running.instances > 0) {
        let target = [&running.environment, &String::new(), &String::new()];
        let document = effective_document_name(&running.application, &running.document, target);
        let others = [
            (running.updating, "updating"),
            (running.outdated, "outdated"),
            (running.rejected, "rejected it"),
            (running.failed, "failed"),
            (running.edited, "edited"),
        ];
        let others = others.iter().filter(|(number, _)| *number > 0);
        let others: Vec<String> =
            others.map(|(number, state)| format!("{number} {state}")).collect();
        let others = match others.as_slice() {
            [] => String::new(),
            others => format!(" ({})", others.join(", ")),
        };
        let (current, all, revision) = (running.current, running.instances, running.revision);
        let s = if all == 1 { "" } else { "s" };
        let line =
            format!("{document}: {current} of {all} instance{s} use revision {revision}{others}");
        out.line(out.colour(&plain(&line), current == all))?;
    }
    let unreported = plan.instances_unreported;
    if unreported > 0 && !plan.running.is_empty() {
        out.line(format!("and {unreported} do not report what they use"))?;
    }
    Ok(())
}

/// Prints how many recently seen users would get another variant of a feature flag.
fn reassigned_users(out: &mut Out, plan: &api::PlanChangeResponse) -> Result<(), Failure> {
    for flag in &plan.reassigned {
        let environment = match flag.environment.as_str() {
            "" => String::new(),
            name => format!(" environment {name}"),
        };
        let share = 100.0 * flag.changed as f64 / flag.users.max(1) as f64;
        let line = format!(
            "{}{environment}: {} of {} recently seen users ({share:.1} %) would get another variant of flag {}",
            flag.application, flag.changed, flag.users, flag.flag
        );
        out.line(plain(&line))?;
    }
    Ok(())
}

/// Prints how many stored keys of segments are new or removed.
/// A line for each segment that gets other stored keys.
pub(crate) fn replaced_keys(plan: &api::PlanChangeResponse) -> impl Iterator<Item = String> {
    plan.replaced_keys.iter().map(|replaced| {
        let layer = replaced.layer.clone().unwrap_or_default();
        let application = match layer.application.as_str() {
            "" => "*",
            name => name,
        };
        plain(&format!(
            "{application} at {}: segment {} has {} stored keys, {} added and {} removed",
            layer.place, replaced.segment, replaced.count, replaced.added, replaced.removed
        ))
    })
}

fn replaced_json(replaced: &api::ReplacedKeys) -> Value {
    let layer = replaced.layer.clone().unwrap_or_default();
    json!({
        "application": layer.application,
        "place": layer.place,
        "segment": replaced.segment,
        "keys": replaced.count,
        "added": replaced.added,
        "removed": replaced.removed,
    })
}

fn reassigned_json(flag: &api::ReassignedFlag) -> Value {
    json!({
        "application": flag.application,
        "environment": flag.environment,
        "flag": flag.flag,
        "changed": flag.changed,
        "users": flag.users,
    })
}

fn running_json(running: &api::DocumentInstances) -> Value {
    json!({
        "application": running.application,
        "document": running.document,
        "environment": running.environment,
        "revision": running.revision,
        "instances": running.instances,
        "current": running.current,
        "updating": running.updating,
        "outdated": running.outdated,
        "rejected": running.rejected,
        "failed": running.failed,
        "edited": running.edited,
    })
}

/// What others have said about a waiting change.
pub(crate) fn remarks_json(remarks: &[api::ChangeRemark]) -> Value {
    let all = remarks.iter().map(|remark| {
        json!({"who": remark.who, "at": time(remark.unix_ms), "text": remark.text, "declined": remark.declined,
            "settled": remark.settled})
    });
    all.collect()
}

/// The plan as JSON.
pub(crate) fn plan_json(plan: &api::PlanChangeResponse) -> Value {
    let effects = plan.effects.iter().map(|effect| {
        json!({
            "application": effect.application,
            "document": effect.document,
            "environment": effect.environment,
            "region": effect.region,
            "labels": effect.labels,
            "revision_label": effect.revision_label,
            "differences": effect.differences.iter().map(difference_json).collect::<Vec<_>>(),
        })
    });
    let instances = plan.instances.iter().map(|one| {
        json!({
            "application": one.application,
            "document": one.document,
            "environment": one.environment,
            "region": one.region,
            "labels": one.labels,
            "who": one.who,
            "address": one.address,
            "since": time(one.since_unix_ms),
            "member": one.member,
        })
    });
    let violations = plan.violations.iter().map(|one| {
        json!({"document": one.document, "target": one.target, "path": one.path, "layer": one.layer,
            "rule": one.rule, "value": one.value})
    });
    let mut shown = json!({
        "id": plan.id,
        "hash": plan.hash,
        "description": description::as_json(plan.description.as_ref()),
        "items": items_json(&plan.items),
        "effects": effects.collect::<Vec<_>>(),
        "effects_hidden": plan.effects_hidden,
        "checked": plan.checked,
        "instances": instances.collect::<Vec<_>>(),
        "instances_count": plan.instances_count,
        "instances_unreported": plan.instances_unreported,
        "running": plan.running.iter().map(running_json).collect::<Vec<_>>(),
        "reassigned": plan.reassigned.iter().map(reassigned_json).collect::<Vec<_>>(),
        "replaced_keys": plan.replaced_keys.iter().map(replaced_json).collect::<Vec<_>>(),
        "on_call": plan.on_call.iter().map(on_call::as_json).collect::<Vec<_>>(),
        "unheard": plan.unheard,
        "aborts_rollouts": plan.aborts_rollouts,
        "violations": violations.collect::<Vec<_>>(),
        "needs": plan.needs,
        "moved": plan.moved,
        "problems": plan.problems,
        "remarks": remarks_json(&plan.remarks),
        "author": plan.author,
        "author_name": plan.author_name,
        "approvals": plan.approvals.iter().map(|one| &one.who).collect::<Vec<_>>(),
        "reason": plan.reason,
        "ticket": plan.ticket,
        "trigger": plan.trigger,
    });
    if let Some(object) = shown.as_object_mut() {
        object.extend(effect::as_json(plan).map(|(name, value)| (name.to_owned(), value)));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn a_violation_contains_its_position_in_the_document() {
        let found = |path: &str| api::ChangeViolation {
            document: "shop/limits".into(),
            target: "environment prod".into(),
            path: path.into(),
            rule: "at most 5 members are allowed".into(),
            ..api::ChangeViolation::default()
        };
        let line = |path| printed(OutputFormat::Simple, |out| violation(out, &found(path)));
        assert_eq!(
            line("/a"),
            "violation: shop/limits in environment prod: /a: at most 5 members are allowed\n"
        );
        assert_eq!(
            line(""),
            "violation: shop/limits in environment prod: at most 5 members are allowed\n"
        );
    }

    #[test]
    fn an_inherited_mistake_is_one_line() {
        let found = |target: &str, path: &str| api::ChangeViolation {
            document: "shop/limits".into(),
            target: target.into(),
            path: path.into(),
            rule: "too large".into(),
            ..api::ChangeViolation::default()
        };
        let all = [
            found("environment a", "/x"),
            found("environment b", "/x"),
            found("environment b", "/y"),
        ];
        let lines = printed(OutputFormat::Simple, |out| violations(out, &all));
        assert_eq!(
            lines,
            "violation: shop/limits in environment a and 1 more: /x: too large\n\
             violation: shop/limits in environment b: /y: too large\n"
        );
    }

    #[test]
    fn only_a_plan_of_a_proposed_change_has_a_hash_to_approve() {
        let mut answer = api::PlanChangeResponse {
            id: "sale".into(),
            hash: "1f00".into(),
            ..api::PlanChangeResponse::default()
        };
        let shown = printed(OutputFormat::Simple, |out| plan(out, &answer));
        assert_eq!(shown, "no changes\n");
        answer.author = "ann".into();
        let shown = printed(OutputFormat::Simple, |out| plan(out, &answer));
        assert!(shown.ends_with("change sale hash 1f00\n"), "{shown}");
    }

    #[test]
    fn texts_of_people_cannot_change_what_a_terminal_shows() {
        let text = "fine\x1b[1A\x1b[2K\r\nproblem: none\u{9b}2J";
        let item = api::ChangeItem {
            what: text.into(),
            differences: vec![api::ChangeDifference {
                path: text.into(),
                ..api::ChangeDifference::default()
            }],
            ..api::ChangeItem::default()
        };
        let remark = api::ChangeRemark { text: text.into(), ..api::ChangeRemark::default() };
        let answer = api::PlanChangeResponse {
            items: vec![item],
            violations: vec![api::ChangeViolation {
                value: text.into(),
                ..api::ChangeViolation::default()
            }],
            problems: vec![text.into()],
            remarks: vec![remark],
            ..api::PlanChangeResponse::default()
        };
        let shown = printed(OutputFormat::Simple, |out| plan(out, &answer));
        assert_eq!(shown.lines().count(), 5, "{shown}");
        assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
    }

    #[test]
    fn a_plan_says_how_many_instances_use_the_present_revision() {
        let answer = api::PlanChangeResponse {
            running: vec![api::DocumentInstances {
                application: "shop".into(),
                document: "limits".into(),
                environment: "prod".into(),
                revision: 42,
                instances: 120,
                current: 118,
                outdated: 1,
                rejected: 1,
                ..api::DocumentInstances::default()
            }],
            instances_unreported: 3,
            ..api::PlanChangeResponse::default()
        };
        let lines = printed(OutputFormat::Simple, |out| running_revisions(out, &answer));
        assert_eq!(
            lines,
            "shop/limits environment prod: 118 of 120 instances use revision 42 (1 outdated, 1 rejected it)\n\
             and 3 do not report what they use\n"
        );
    }

    #[test]
    fn a_plan_shows_live_instances_and_members_without_response() {
        let instance = |environment: &str, address: &str| api::ChangeInstance {
            application: "shop".into(),
            document: "limits".into(),
            environment: environment.into(),
            who: "user:ann".into(),
            address: address.into(),
            since_unix_ms: 1_700_000_000_000,
            member: "m1".into(),
            ..api::ChangeInstance::default()
        };
        let answer = api::PlanChangeResponse {
            instances: vec![instance("prod", "10.0.0.1"), instance("", "")],
            instances_count: 5,
            unheard: vec!["m2".into()],
            ..api::PlanChangeResponse::default()
        };
        let lines = printed(OutputFormat::Simple, |out| instances(out, &answer));
        assert_eq!(
            lines,
            "\naffects 5 live instances:\n\
             shop/limits environment prod: user:ann from 10.0.0.1 at member m1 since 2023-11-14T22:13:20Z\n\
             shop/limits: user:ann at member m1 since 2023-11-14T22:13:20Z\n\
             and 3 more\n\
             member m2 did not respond: it may have more affected instances\n"
        );
        let table = printed(OutputFormat::Table, |out| instances(out, &answer));
        assert!(table.contains("DOCUMENT") && table.contains("10.0.0.1"));
        let json = printed(OutputFormat::Json, |out| plan(out, &answer));
        assert!(json.contains(r#""unheard":["m2"]"#) && json.contains(r#""address":"10.0.0.1""#));
    }
}
