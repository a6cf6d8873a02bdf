//! What audit records say about their callers.
//!
//! A change of the rules is recognised by the [`Fact`] of its record. Only for the records of releases without facts, their wording is
//! read: [`released_fact`].

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::document::Location;
use meridian_access::identity::Subject;
use meridian_access::{role, user};
use meridian_audit::fact::Fact;
use meridian_audit::record::{AuditAction, Outcome, Record, Row};
use meridian_core::actor::Actor;

use super::content::Search;
use crate::day::{Day, Period};
use crate::facts::{ADMINISTRATION, Activity, AuditedAct, CUSTODY, Callers};

/// The maximum number of addresses, and of groups, that are kept for a caller.
const DETAILS_MAX: usize = 100;
/// The maximum number of records that a fact names.
const NAMED_MAX: usize = 100;
/// The continuous evaluation sees a state that lasts so long.
const EVALUATED_MS: u64 = 60 * 1_000;

/// Collects the facts about callers from records, oldest first. Its memory is limited by their number.
pub struct CallerReader {
    period: Period,
    found: Callers,
    addresses: BTreeMap<Box<str>, BTreeSet<[u8; 16]>>,
    /// The holders of tokens as their issuers have named them.
    holders: BTreeMap<Box<str>, Box<str>>,
    /// The length of passwords that the policy demands; zero if that is unknown, none before the first policy.
    chars_min: Option<u32>,
    /// Whether the cluster has begun to record facts. From then on, a record without one has none.
    has_facts: bool,
    /// When permissions were added last, and when the policy was set.
    added_ms: u64,
    policy_ms: u64,
    search: Search,
}

impl CallerReader {
    pub fn new(period: Period) -> Self {
        Self {
            period,
            found: Callers::default(),
            addresses: BTreeMap::new(),
            holders: BTreeMap::new(),
            chars_min: Some(0),
            has_facts: false,
            added_ms: 0,
            policy_ms: 0,
            search: Search::new("audit records"),
        }
    }

    pub fn add(&mut self, number: u64, record: &Record) {
        if number == 0 {
            self.chars_min = None;
        }
        self.search.audit_record(number, record);
        // A wrong password is no use of an account.
        if record.outcome != Outcome::Done {
            return;
        }
        let (actor, day) = (Actor::parse(&record.actor), Day::of(record.stamp.unix_ms));
        self.seen(&actor.credential, day);
        self.has_facts |= record.origin.fact.is_some();
        let fact = if self.has_facts { record.origin.fact.clone() } else { released_fact(record) };
        let act =
            || AuditedAct { number, at_ms: record.stamp.unix_ms, actor: record.actor.clone() };
        if record.deed == AuditAction::Access {
            for row in record.rows.iter().filter(|row| row.after.is_some()) {
                self.written(record, row, fact.as_ref(), &act());
            }
        }
        if let Some(fact) = &fact {
            self.follow_rules(fact, act());
        }
        if self.period.contains(day) && &*record.actor != "system" {
            self.add_origin(record, &actor, day);
            if self.count_action(record)
                && record.deed == AuditAction::Access
                && fact != Some(Fact::PasswordSet)
            {
                self.add_grant(record, &actor, act());
            }
        }
    }

    pub fn finish(self) -> Callers {
        Callers { content: self.search.finish(), ..self.found }
    }

    fn seen(&mut self, credential: &str, day: Day) -> &mut Activity {
        let activity = self.found.activity.entry(credential.into()).or_default();
        activity.last = activity.last.max(day);
        activity
    }

    /// Follows the accounts and their passwords.
    fn written(&mut self, record: &Record, row: &Row, fact: Option<&Fact>, act: &AuditedAct) {
        // A record without a description may be that of a new policy or password.
        let is_unknown = record.object.is_empty();
        if is_unknown && is_at(row, &Location::policy()) {
            self.chars_min = Some(0);
        }
        let Some(subject) = subject(row) else { return };
        let (name, is_new): (Box<str>, _) = (subject.to_string().into(), row.before.is_none());
        if is_new {
            self.seen(&name, Day::of(act.at_ms));
        }
        match (subject, fact) {
            (Subject::User(_), _) if fact == Some(&Fact::PasswordSet) || is_unknown && is_new => {
                if Actor::parse(&act.actor).person != name {
                    self.found.password_setters.entry(name.clone()).or_default().push(act.clone());
                }
                self.found.passwords.insert(name, self.chars_min);
            }
            (Subject::User(_), _) if is_unknown => _ = self.found.passwords.remove(&name),
            (Subject::Token(id), Some(Fact::TokenIssued { holder })) => {
                _ = self.holders.insert(id, holder.clone());
            }
            _ => {}
        }
    }

    /// Follows the policy and authentication, and notices states that were too short for an evaluation.
    fn follow_rules(&mut self, fact: &Fact, act: AuditedAct) {
        let (at_ms, found) = (act.at_ms, &mut self.found);
        let is_brief = |since_ms: u64| at_ms.saturating_sub(since_ms) < EVALUATED_MS;
        let noted = match fact {
            Fact::PolicySet { .. } if is_brief(self.policy_ms) => Some(&mut found.brief_policy),
            Fact::RightsRemoved | Fact::RightsReplaced if is_brief(self.added_ms) => {
                Some(&mut found.brief_rules)
            }
            Fact::AuthenticationEnabled => Some(&mut found.brief_rules),
            Fact::AuthenticationDisabled => Some(&mut found.disabled),
            _ => None,
        };
        if let Some(noted) = noted.filter(|_| self.period.contains(Day::of(at_ms))) {
            *noted = Some(act);
        }
        match fact {
            Fact::PolicySet { password_chars_min } => {
                (self.chars_min, self.policy_ms) = (Some(*password_chars_min), at_ms);
            }
            Fact::RightsAdded | Fact::RightsReplaced | Fact::TokenIssued { .. } => {
                self.added_ms = at_ms;
            }
            _ => {}
        }
    }

    fn add_origin(&mut self, record: &Record, actor: &Actor, day: Day) {
        let known = self.addresses.entry(actor.credential.clone()).or_default();
        if known.len() < DETAILS_MAX {
            known.extend(record.origin.address.map(|address| address.0));
        }
        let addresses = known.len();
        let activity = self.seen(&actor.credential, day);
        activity.addresses = addresses;
        if activity.groups.len() < DETAILS_MAX {
            activity.groups.extend(groups(actor).map(|group| group.to_string().into()));
        }
    }

    /// Counts a record if it is that of an administrative action.
    fn count_action(&mut self, record: &Record) -> bool {
        let proof = record.origin.proof;
        // An own password and the end of a sign-in need no permission.
        let is_permitted = proof.is_none() || !record.origin.grant.is_empty();
        let counts =
            is_permitted && record.verb.is_some_and(|verb| ADMINISTRATION.union(CUSTODY).has(verb));
        if counts {
            *self
                .found
                .administration
                .entry(proof.map_or("none", |method| method.name()))
                .or_default() += 1;
        }
        counts
    }

    fn add_grant(&mut self, record: &Record, actor: &Actor, act: AuditedAct) {
        let written = record.rows.iter().filter(|row| row.after.is_some());
        let mut subjects = written.filter_map(subject);
        if record.origin.proof.is_none() {
            // Authentication cannot be enabled before `root` has its role.
            if subjects.any(|subject| subject != Subject::User(user::ROOT.into())) {
                self.found.anonymous_grant = Some(act.number);
            }
        } else if subjects.any(|subject| self.is_own(&subject, record, actor))
            && self.found.own_grants.len() < NAMED_MAX
        {
            self.found.own_grants.push(act);
        }
    }

    /// Whether the caller has the roles of a subject.
    fn is_own(&self, subject: &Subject, record: &Record, actor: &Actor) -> bool {
        let name = subject.to_string();
        let is_held = |holder: &str| {
            let named = [Actor::of(holder), Actor::of(&format!("program:{holder}"))];
            named.iter().any(|named| actor.shared_person(named).is_some())
        };
        // The own tokens of other callers have only the permissions that these have anyway.
        let is_root = record.origin.grant.split('#').next() == Some(role::ROOT);
        match subject {
            _ if *actor.credential == *name => true,
            Subject::Token(id) => is_root && self.holders.get(id).is_some_and(|one| is_held(one)),
            Subject::Group(_) => groups(actor).any(|group| group == *subject),
            _ => actor.shared_person(&Actor::of(&name)).is_some(),
        }
    }
}

fn groups(actor: &Actor) -> impl Iterator<Item = Subject> {
    actor.groups.iter().flatten().cloned().map(Subject::Group)
}

fn is_at(row: &Row, location: &Location) -> bool {
    row.space == location.space && row.key == location.key
}

/// The subject whose roles a row has.
fn subject(row: &Row) -> Option<Subject> {
    let named = || {
        let (kind, name) = std::str::from_utf8(&row.key).ok()?.split_once('/')?;
        Subject::parse(&format!("{kind}:{name}"))
    };
    Location::subject(&row.key).or_else(named).filter(|one| is_at(row, &Location::of(one)))
}

/// The fact of a record that version 0.2.0 or an earlier one has written. These texts are stored, and do not follow later wording.
fn released_fact(record: &Record) -> Option<Fact> {
    let text = Some(&*record.object).filter(|_| record.deed == AuditAction::Access)?;
    if let Some(rest) = text.strip_prefix("set the security policy") {
        let chars = rest.split(' ').find_map(|word| word.parse().ok());
        return Some(Fact::PolicySet { password_chars_min: chars.unwrap_or(0) });
    }
    if let Some(rest) = text.strip_prefix("issue the token ") {
        let holder = rest.split_once(" to ")?.1.split(": ").next()?;
        return Some(Fact::TokenIssued { holder: holder.into() });
    }
    let passwords =
        ["create the user ", "change the password of the user ", "change the own password"];
    if passwords.iter().any(|start| text.starts_with(start)) {
        return Some(Fact::PasswordSet);
    }
    (text == "disable authentication").then_some(Fact::AuthenticationDisabled)
}

#[cfg(test)]
mod tests {
    use meridian_core::name::TenantId;
    use meridian_core::stamp::Stamp;

    use super::*;

    fn record(object: &str, fact: Option<Fact>, Location { space, key }: Location) -> Record {
        Record {
            tenant: TenantId::DEFAULT,
            stamp: Stamp { unix_ms: 1_000_000 },
            log_id: None,
            actor: "user:ann".into(),
            origin: meridian_audit::record::Origin { fact, ..Default::default() },
            request_id: None,
            deed: AuditAction::Access,
            verb: None,
            object: object.into(),
            revision: 1,
            rules_revision: None,
            outcome: Outcome::Done,
            rows: vec![Row { space, key, before: None, after: Some([0; 32]) }],
            rows_count: 1,
            rows_root: None,
            sequence: None,
            more: 0,
        }
    }

    #[test]
    fn facts_say_what_the_words_of_earlier_releases_said() {
        let steps = [
            (
                "set the security policy, with passwords of at least 14 characters",
                Fact::PolicySet { password_chars_min: 14 },
                Location::policy(),
            ),
            ("create the user eve", Fact::PasswordSet, Location::user("eve")),
            (
                "issue the token 1-ab to ci: root",
                Fact::TokenIssued { holder: "ci".into() },
                Location::token("1-ab"),
            ),
            ("disable authentication", Fact::AuthenticationDisabled, Location::user("root")),
        ];
        for is_typed in [false, true] {
            let mut reader = CallerReader::new(Period::default());
            for ((words, fact, location), number) in steps.iter().cloned().zip(0..) {
                let (words, fact) =
                    if is_typed { ("7 other words", Some(fact)) } else { (words, None) };
                reader.add(number, &record(words, fact, location));
            }
            assert_eq!(reader.holders, [("1-ab".into(), "ci".into())].into());
            let found = reader.finish();
            assert_eq!(found.passwords, [("user:eve".into(), Some(14))].into());
            assert_eq!(found.password_setters.into_keys().collect::<Vec<_>>(), ["user:eve".into()]);
            assert_eq!(found.disabled.map(|act| act.number), Some(3));
        }
    }
}
