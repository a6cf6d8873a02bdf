//! What audit records say about their callers.
//!
//! Records have no values, so the kind of a change of the rules is recognised by its description.

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::change::AccessChange;
use meridian_access::description::Describe as _;
use meridian_access::document::Location;
use meridian_access::identity::Subject;
use meridian_access::{role, user};
use meridian_audit::record::{AuditAction, Outcome, Record, Row};
use meridian_core::actor::Actor;

use super::content::Search;
use crate::day::{Day, Period};
use crate::facts::{ADMINISTRATION, Activity, CUSTODY, Callers};

/// The maximum number of addresses, and of groups, that are kept for a caller.
const DETAILS_MAX: usize = 100;
/// The maximum number of records that a fact names.
const NAMED_MAX: usize = 100;

/// Collects the facts about callers from records, oldest first. Its memory is limited by their number.
pub struct CallerReader {
    period: Period,
    found: Callers,
    addresses: BTreeMap<Box<str>, BTreeSet<[u8; 16]>>,
    /// The holders of tokens as their issuers have named them.
    holders: BTreeMap<Box<str>, Box<str>>,
    /// The length of passwords that the policy demands; zero if that is unknown, none before the first policy.
    chars_min: Option<u32>,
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
        if record.deed == AuditAction::Access {
            for row in record.rows.iter().filter(|row| row.after.is_some()) {
                self.written(record, row, day);
            }
        }
        if self.period.contains(day) && &*record.actor != "system" {
            self.add_origin(record, &actor, day);
            self.add_action(number, record, &actor);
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

    /// Follows the policy, the accounts and their passwords.
    fn written(&mut self, record: &Record, row: &Row, day: Day) {
        if is_at(row, &Location::policy()) {
            let chars = record.object.split(' ').find_map(|word| word.parse().ok());
            self.chars_min = Some(chars.unwrap_or(0));
        }
        let Some(subject) = subject(row) else { return };
        let (name, is_new) = (subject.to_string(), row.before.is_none());
        if is_new {
            self.seen(&name, day);
        }
        match subject {
            Subject::User(_) if is_new || sets_password(record) => {
                self.found.passwords.insert(name.into(), self.chars_min);
            }
            // A record without a description may be that of a new password.
            Subject::User(_) if record.object.is_empty() => _ = self.found.passwords.remove(&*name),
            Subject::Token(id) if is_new => {
                let named = record.object.split_once(&format!("{id} to ")).unwrap_or_default().1;
                self.holders.insert(id, named.split(": ").next().unwrap_or_default().into());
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

    fn add_action(&mut self, number: u64, record: &Record, actor: &Actor) {
        let proof = record.origin.proof;
        // An own password and the end of a sign-in need no permission.
        let is_permitted = proof.is_none() || !record.origin.grant.is_empty();
        if !is_permitted || !record.verb.is_some_and(|verb| ADMINISTRATION.union(CUSTODY).has(verb))
        {
            return;
        }
        let method = proof.map_or("none", |method| method.name());
        *self.found.administration.entry(method).or_default() += 1;
        if record.deed != AuditAction::Access || sets_password(record) {
            return;
        }
        if *record.object == *AccessChange::Disable.describe().operation {
            self.found.disabled = Some(number);
        }
        let written = record.rows.iter().filter(|row| row.after.is_some());
        let mut subjects = written.filter_map(subject);
        if proof.is_none() {
            // Authentication cannot be enabled before `root` has its role.
            if subjects.any(|subject| subject != Subject::User(user::ROOT.into())) {
                self.found.anonymous_grant = Some(number);
            }
        } else if subjects.any(|subject| self.is_own(&subject, record, actor))
            && self.found.own_grants.len() < NAMED_MAX
        {
            self.found.own_grants.push(number);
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

fn sets_password(record: &Record) -> bool {
    let of_other = AccessChange::UserPassword { name: "".into(), password: None };
    let own = AccessChange::OwnPassword { password: "".into(), generation: 0 };
    [of_other, own].iter().any(|change| record.object.starts_with(&change.describe().operation))
}
