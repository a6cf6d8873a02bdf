//! Demands an explanation for each difference between two views: a new record of the history with enough approvals, or with an
//! [exception](super::exceptions).
//!
//! The leader works while steps are executed. So a record may be older or newer than the call of its interval, and it is enough that
//! it was right at one of these times.

use std::collections::BTreeSet;

use serde_json::Value;

use super::ledger::{Approval, Change, Ledger, change_of};
use super::people::{Credential, People};
use super::view::{Difference, Object, Protection, Spot, View};
use super::{Violation, exceptions, flags, plan, report, unless_ignored};
use crate::api::{list, number, text};
use crate::commands::APPLY;
use crate::reach::Reached;
use crate::script::Call;
use crate::tenant::Tenant;

/// The time between two views.
pub struct Interval<'a> {
    pub tenant: &'a Tenant<'a>,
    pub before: &'a View,
    pub after: &'a View,
    pub differences: Vec<Difference>,
    /// The call in it, if it has succeeded.
    pub call: Option<&'a Call>,
    /// Before and after the call.
    pub people: [&'a People; 2],
    pub ledger: &'a Ledger,
}

/// The situation that explains a difference, or what is wrong.
pub type Explanation<'a> = Result<&'a str, Violation>;

impl Interval<'_> {
    /// The new records of the history, newest first.
    pub fn records(&self) -> Vec<&Value> {
        let is_new = |record: &&Value| number(&record["revision"]) > self.before.revision;
        self.after.history.iter().filter(is_new).collect()
    }

    /// Whether there are new records, and none of them can affect flags.
    pub fn edits_only_other_documents(&self) -> bool {
        let is_other =
            |item: &Value| item["layer"]["document"].as_str().is_some_and(|it| it != "flags");
        let is_of_others = |record: &&Value| {
            let items = list(&record["items"]);
            !items.is_empty() && items.iter().all(is_other)
        };
        let records = self.records();
        !records.is_empty() && records.iter().all(is_of_others)
    }

    /// `gains` are the differences that only credentials of others can observe.
    pub fn check(&self, gains: Vec<Difference>, reached: &mut Reached) -> Result<(), Violation> {
        let (records, mut situations) = (self.records(), BTreeSet::new());
        let mut differences = self.differences.clone();
        differences.extend(gains);
        for record in &records {
            situations.extend(self.check_automation(record)?);
            self.check_author(record, &differences)?;
            differences.extend(self.permissions(record));
        }
        self.check_history()?;
        for difference in &differences {
            let protection = self.protection(difference, records.len());
            situations.extend(self.check_budget(&records, difference, protection)?);
            if protection.approvals == 0 && !protection.is_frozen && !self.is_protected_exchange() {
                continue;
            }
            let mut verdict = Err(Violation::new("a change is not in the history", ""));
            for record in &records {
                verdict = verdict.or_else(|_| self.explain(record, difference, protection));
            }
            let situation = verdict.map_err(|violation| self.about(violation, difference))?;
            if records.iter().any(|record| record["exception"] == situation) {
                reached.used("exception", situation);
            }
            situations.insert(situation);
            situations.extend(difference.is_new.then_some("new environment with own values"));
        }
        situations.extend(flags::check(self, &records, &differences)?);
        situations.extend(self.check_rollout()?);
        situations.extend(self.check_files()?);
        situations.extend(unless_ignored(report::check(self, &records, &differences))?);
        situations.extend(exceptions::check_reviews(self)?);
        for situation in situations {
            reached.count(situation);
        }
        Ok(())
    }

    fn about(&self, Violation { rule, details }: Violation, difference: &Difference) -> Violation {
        let method = self.call.map_or("no call", |call| &call.method);
        Violation { rule, details: format!("{difference}, after {method}; ") + &details }
    }

    fn protection(&self, difference: &Difference, records: usize) -> Protection {
        let environment = &difference.spot.environment;
        let origin = self.before.origin(self.after, environment).unwrap_or_default();
        let before = self.before.protection(&origin, self.after.unix_ms);
        let after = self.after.protection(environment, self.after.unix_ms);
        // The leader ends a restriction without a record.
        let is_budget_spent = before.is_budget_spent && after.is_budget_spent;
        if records <= 1 {
            return Protection { is_budget_spent, ..before };
        }
        // The first record may have lowered the protection for the second one.
        Protection {
            is_budget_spent,
            approvals: before.approvals.min(after.approvals),
            is_frozen: before.is_frozen && after.is_frozen,
            refuses_replacement: before.refuses_replacement && after.refuses_replacement,
        }
    }

    fn is_protected_exchange(&self) -> bool {
        self.ledger.is_tenant_protected
            && self.call.is_some_and(|call| call.method == "Tenant.Swap")
    }

    fn explain<'r>(
        &self,
        record: &'r Value,
        difference: &Difference,
        protection: Protection,
    ) -> Explanation<'r> {
        if record["exception"].is_string() {
            return exceptions::check(self, record, difference, protection);
        }
        self.check_approvals(text(&record["id"]), difference, protection)
    }

    fn check_approvals(
        &self,
        id: &str,
        difference: &Difference,
        protection: Protection,
    ) -> Explanation<'static> {
        if protection.is_frozen {
            return Err(Violation::new("a freeze was passed", id));
        }
        let Some(change) = self.ledger.change(id) else {
            return Err(Violation::new("a change that nobody proposed took effect", id));
        };
        let path = difference.spot.permission_path();
        let stands = |one| !self.ever(|it| !it.is_valid(one) || !it.may(one, "approve", &path));
        if self.ledger.objections(id).iter().any(stands) {
            return Err(Violation::new("a declined change took effect", id));
        }
        let mut objection = Violation::new("approvals are missing", id);
        let mut approvers: Vec<&Credential> = vec![];
        for approval in self.ledger.approvals(id) {
            match self.check_approval(change, approval, difference) {
                Ok(()) => approvers.push(&approval.approver),
                Err(violation) => objection = violation,
            }
        }
        if !self.ever(|people| independent(people, &approvers) >= protection.approvals) {
            return Err(objection);
        }
        let has_edit = |kind: &str| change.kinds.iter().any(|own| own == kind);
        Ok(match difference.spot.object {
            _ if change.follows_approval => "change by its approval",
            _ if has_edit("promote") => "approved promotion",
            _ if has_edit("copy") || has_edit("rename") => "approved copy",
            Object::Pinned { .. } => "approved move of a label",
            Object::Freeze => "approved end of a planned freeze",
            Object::Metadata => "approved metadata",
            Object::Document { .. } if protection.approvals > 1 => "change with two approvals",
            Object::Document { .. } => "approved change",
            Object::Secret(_) => "approved change of a secret",
            Object::Retention => "approved retention",
            Object::Reader(_) => "approved reader of a secret",
            _ => "approved change of settings",
        })
    }

    fn check_approval(
        &self,
        change: &Change,
        Approval { approver, shown }: &Approval,
        difference: &Difference,
    ) -> Result<(), Violation> {
        let path = difference.spot.permission_path();
        let rule = if !self.ever(|people| people.are_independent(approver, &change.author)) {
            "an author approved their own change"
        } else if !self.ever(|people| people.is_present(approver)) {
            "the approval of a removed person counted"
        } else if !self.ever(|people| people.may(approver, "approve", &path)) {
            "an approval without permission counted"
        } else if !plan::shows(shown, difference, [self.before, self.after], self.people[0]) {
            "an approver did not see the difference"
        } else {
            return Ok(());
        };
        let [author, approver] = [&change.author, approver].map(|one| self.people[1].describe(one));
        let plan = &shown.plan;
        Err(Violation::new(
            rule,
            format!("written with {author}, approved with {approver}\n# plan: {plan}"),
        ))
    }

    /// Whether something was true before or after the call.
    pub fn ever(&self, holds: impl Fn(&People) -> bool) -> bool {
        self.people.into_iter().any(holds)
    }

    /// The credential of the call.
    pub fn caller(&self) -> Option<&Credential> {
        self.people[0].credential(&self.call?.actor)
    }

    /// Who made a change take effect: the caller, or the person for whom the leader works.
    pub fn applicant(&self, id: &str) -> Option<&Credential> {
        if self.is_applied_by_call(id) {
            return self.caller();
        }
        self.ledger.change(id)?.automated_for.as_ref()
    }

    fn is_applied_by_call(&self, id: &str) -> bool {
        let applies = ["Change.Commit", "Change.Apply", "Rollout.Start", "Rollout.Finish"];
        self.call.is_some_and(|call| applies.contains(&&*call.method) && change_of(call) == id)
    }

    /// Whoever commits a change may write its layers, or only switches flags off. Roles for a team or for flags end there.
    fn check_author(&self, record: &Value, differences: &[Difference]) -> Result<(), Violation> {
        let id = text(&record["id"]);
        let is_commit = self.call.is_some_and(|call| call.method == "Change.Commit");
        let Some(change) =
            self.ledger.change(id).filter(|_| is_commit && self.is_applied_by_call(id))
        else {
            return Ok(());
        };
        let of_flags =
            |one: &&Difference| matches!(one.spot.object, Object::Document { name: "flags", .. });
        let only_disables = differences.iter().filter(of_flags).all(exceptions::disables);
        let may = |verb, layer: &str| self.ever(|people| people.may(&change.author, verb, layer));
        let is_allowed = |layer: &str| may("write", layer) || only_disables && may("stop", layer);
        let Some(layer) = change.layers.iter().find(|layer| !is_allowed(layer)) else {
            return Ok(());
        };
        let details = format!("{layer} by {}", self.people[0].describe(&change.author));
        Err(Violation::new("a layer was written without permission", details))
    }

    /// While the budget is used up, only an emergency brings new values. Stories never repeat a number, so it is no remedy.
    fn check_budget(
        &self,
        records: &[&Value],
        difference: &Difference,
        protection: Protection,
    ) -> Result<Option<&'static str>, Violation> {
        let value = difference.after.as_ref().filter(|value| value.is_number());
        let Some(value) = value.filter(|_| protection.is_budget_spent) else { return Ok(None) };
        let sets_value = |record: &&&Value| {
            self.ledger.change(text(&record["id"])).is_some_and(|it| it.values.contains(value))
        };
        match records.iter().find(sets_value) {
            None => Ok(None),
            Some(record) if record["exception"] == "emergency-change" => {
                Ok(Some("change despite a used-up budget"))
            }
            Some(record) => {
                let violation = Violation::new("a used-up budget was passed", &record["id"]);
                Err(self.about(violation, difference))
            }
        }
    }

    /// `meridian apply` leaves a value alone that its file has not changed since the last time.
    fn check_files(&self) -> Result<Option<&'static str>, Violation> {
        let overwrites =
            |call: &&Call| list(&call.request["arguments"]).contains(&"--overwrite".into());
        let call = self.call.filter(|call| call.method == APPLY && !overwrites(call));
        let (Some(_), [.., last, file]) = (call, self.ledger.files.as_slice()) else {
            return Ok(None);
        };
        let mut situation = None;
        for (name, value) in
            file.as_object().unwrap().iter().filter(|(name, it)| last[name] == **it)
        {
            let object = Object::Document { name: "limits", is_regional: false };
            let spot = Spot { path: format!("/{name}"), ..Spot::whole("prod", object) };
            let [before, after] = [self.before, self.after].map(|view| view.leaves.get(&spot));
            if before.is_some_and(|edited| edited != value) {
                if after == Some(value) {
                    return Err(Violation::new("an apply has undone an edit of the store", name));
                }
                situation = Some("edit that an apply has kept");
            }
        }
        Ok(situation)
    }

    /// The leader has no rights of its own, in any environment.
    fn check_automation(&self, record: &Value) -> Result<Option<&'static str>, Violation> {
        let id = text(&record["id"]);
        let person = self.applicant(id).filter(|_| !self.is_applied_by_call(id));
        // The end of a fault does not wait for anybody.
        let Some(person) = person.filter(|_| !self.ends_chaos(id)) else { return Ok(None) };
        let may_apply = |people: &People| {
            ["apply", "write"].iter().any(|verb| people.has_role_with(person, verb))
        };
        let rule = if !self.ever(|people| people.is_present(person)) {
            "the leader worked for a removed person"
        } else if !self.ever(may_apply) {
            "the leader worked for somebody without permission"
        } else {
            return Ok(Some(if id.starts_with("run-") {
                "change by a run"
            } else {
                "change by the leader"
            }));
        };
        Err(Violation::new(rule, format!("{id} for {}", self.people[1].describe(person))))
    }

    fn ends_chaos(&self, id: &str) -> bool {
        self.ledger.change(id).is_some_and(|change| change.is_chaos) && !id.ends_with("-2")
    }

    /// What a change allows for later: the removal of records, or an exchange.
    fn permissions(&self, record: &Value) -> Vec<Difference> {
        let Some(change) = self.ledger.change(text(&record["id"])) else { return vec![] };
        // All stories set the same limit, so only the first one lowers it.
        let all = [
            (change.sets_retention && self.ledger.retentions() == 1, Object::Retention),
            (change.allows_exchange, Object::Exchange),
        ];
        let given = all.into_iter().filter(|(is_given, _)| *is_given);
        given.map(|(_, object)| Difference::of_setting("prod", object, "allowed".into())).collect()
    }

    fn check_history(&self) -> Result<(), Violation> {
        let is_kept = |old: &&Value| self.after.history.iter().any(|new| new["id"] == old["id"]);
        let lost = self.before.history.iter().find(|old| !is_kept(old));

        match lost.filter(|_| self.ledger.retentions() == 0) {
            Some(record) => Err(Violation::new("history was lost", &record["id"])),
            None => Ok(()),
        }
    }

    /// Instances get the values of a rollout before they are in the history.
    fn check_rollout(&self) -> Result<Option<&'static str>, Violation> {
        if self.after.rolled_out.is_empty() {
            return Ok(None);
        }

        let (earlier, mut situation) = (self.before.of_instance(), None);
        for difference in self.after.differences(&self.after.of_instance()) {
            let Object::Document { name, .. } = difference.spot.object else { continue };
            let protection = self.protection(&difference, 2);
            let is_judged = earlier.leaves.get(&difference.spot) == difference.after.as_ref();
            if is_judged || protection.approvals == 0 && !protection.is_frozen {
                continue;
            }

            let id = text(&self.after.rolled_out[name]["rollout"]["change"]);
            if !exceptions::may_bypass(self, id, &difference) {
                let verdict = self.check_approvals(id, &difference, protection);
                verdict.map_err(|violation| self.about(violation, &difference))?;
            }
            situation = (protection.approvals > 0).then_some("approved rollout");
        }
        Ok(situation)
    }
}

/// The largest number of credentials of which nobody can use two.
fn independent(people: &People, credentials: &[&Credential]) -> u64 {
    let Some((first, rest)) = credentials.split_first() else { return 0 };
    let others: Vec<_> =
        rest.iter().copied().filter(|it| people.are_independent(it, first)).collect();
    independent(people, rest).max(1 + independent(people, &others))
}
