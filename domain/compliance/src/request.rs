//! The requests about controls, with the permissions that they need.
//!
//! ```text
//!   compliance.read    results, the catalogue, records                  `meridian:auditor`
//!   approve            an attestation, on the path `attestation` or `compliance/<control>`; only for people
//!   policy.write       exceptions, tags, protections: they change which writes are allowed
//! ```

use meridian_access::builtin::ATTESTATION_PATH;
use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::person::check_human;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_configuration::change::plan::author;
use meridian_configuration::key::Key;
use meridian_configuration::name::Environment;
use meridian_configuration::paths::path;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_core::codec::StoredRow;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::limits::REASON_BYTES_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::ComplianceRejection;
use crate::control::{Control, Rule};
use crate::day::Day;
use crate::record::{
    self, Attestation, Exception, ROWS, Records, ScopeTags, TagChange, TagChanges, marker,
};
use crate::tag::Tag;

/// The maximum number of attestations and exceptions of a tenant.
const RECORDS_MAX: usize = 10_000;
/// How often the tags of an environment can change. None of these changes is forgotten.
const TAG_CHANGES_MAX: usize = 1_000;
/// The maximum length of the name of a person or an item.
const NAME_BYTES_MAX: usize = 256;

/// Reads the records of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRecords;

impl Read for ReadRecords {
    type Answer = Records;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([Requirement::new(Verb::ComplianceRead, Target::Tenant)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Records, Rejection> {
        Records::read(call.view)
    }
}

/// A change of a record by a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRecord {
    /// The environment; empty: the tenant.
    pub environment: Box<str>,
    pub change: RecordChange,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordChange {
    Attest {
        control: &'static Control,
        /// Empty: everything that the control asks for without an item.
        item: Box<str>,
        owner: Box<str>,
        statement: Box<str>,
        /// None: as late as possible.
        expires: Option<Day>,
    },
    Except {
        control: &'static Control,
        owner: Box<str>,
        reason: Box<str>,
        expires: Day,
    },
    RemoveAttestation {
        control: &'static Control,
        item: Box<str>,
    },
    RemoveException {
        control: &'static Control,
    },
    Protect {
        control: &'static Control,
        is_on: bool,
    },
    Tag {
        add: Vec<Tag>,
        remove: Vec<Tag>,
    },
}

/// The last day for which an attestation can be made now.
pub fn latest_expiry(control: &Control, now_ms: u64) -> Day {
    Day::of(now_ms).plus(control.attested_days)
}

fn check_text(what: &str, text: &str, bytes_max: usize) -> Result<(), ComplianceRejection> {
    if text.trim().is_empty() {
        return Err(ComplianceRejection::Invalid { what: format!("{what} is missing") });
    }
    if text.len() > bytes_max || text.chars().any(char::is_control) {
        let what = format!("{what} has at most {bytes_max} bytes, without line breaks");
        return Err(ComplianceRejection::Invalid { what });
    }
    Ok(())
}

fn check_expiry(expires: Day, today: Day, latest: Day) -> Result<(), ComplianceRejection> {
    if expires <= today {
        let what = format!("the expiry date {expires} is not in the future");
        return Err(ComplianceRejection::Invalid { what });
    }
    if expires > latest {
        let what = format!("the expiry date can be {latest} at the latest");
        return Err(ComplianceRejection::Invalid { what });
    }
    Ok(())
}

impl ChangeRecord {
    fn check(&self, call: Call<'_>) -> Result<(), ComplianceRejection> {
        let today = Day::of(call.now_ms);
        if let RecordChange::Attest { control, .. } | RecordChange::Except { control, .. } =
            &self.change
            && !self.environment.is_empty()
            && !matches!(control.rule, Rule::Environment(_))
        {
            return Err(ComplianceRejection::NotOfEnvironment { control: control.id.into() });
        }
        match &self.change {
            RecordChange::Attest { control, item, owner, statement, expires } => {
                check_text("the owner", owner, NAME_BYTES_MAX)?;
                check_text("the statement", statement, REASON_BYTES_MAX)?;
                if !item.is_empty() {
                    check_text("the item", item, NAME_BYTES_MAX)?;
                }
                let latest = latest_expiry(control, call.now_ms);
                check_expiry(expires.unwrap_or(latest), today, latest)
            }
            RecordChange::Except { owner, reason, expires, .. } => {
                check_text("the owner", owner, NAME_BYTES_MAX)?;
                check_text("the reason", reason, REASON_BYTES_MAX)?;
                check_expiry(*expires, today, today.plus(366))
            }
            RecordChange::Protect { control, is_on } if *is_on && !control.is_protectable => {
                Err(ComplianceRejection::NotProtectable { control: control.id.into() })
            }
            RecordChange::Tag { add, remove } => {
                let is_tenant = self.environment.is_empty();
                let wrong = add.iter().chain(remove).find(|tag| tag.is_of_tenant() != is_tenant);
                match wrong {
                    None => Ok(()),
                    Some(tag) if is_tenant => Err(ComplianceRejection::Invalid {
                        what: format!("the scope tag {tag} is set on an environment"),
                    }),
                    Some(tag) => Err(ComplianceRejection::Invalid {
                        what: format!("the scope tag {tag} is set on the tenant"),
                    }),
                }
            }
            _ => Ok(()),
        }
    }

    /// Checks that the environment exists, except for records that are removed.
    fn check_environment(&self, view: &dyn View) -> Result<(), Rejection> {
        let removes = match &self.change {
            RecordChange::RemoveAttestation { .. } | RecordChange::RemoveException { .. } => true,
            RecordChange::Tag { add, .. } => add.is_empty(),
            _ => false,
        };
        if self.environment.is_empty() || removes {
            return Ok(());
        }
        let name = Environment::new(&self.environment)?;
        if RowReader::of(view).get(&Key::Environment(name))?.is_none() {
            let name = self.environment.to_string();
            return Err(ComplianceRejection::NoSuchEnvironment { name }.into());
        }
        Ok(())
    }

    /// Whether the record decides which writes are allowed.
    fn is_rule(&self) -> bool {
        !matches!(self.change, RecordChange::Attest { .. } | RecordChange::RemoveAttestation { .. })
    }

    fn tags_after(&self, view: &dyn View, records: &Records) -> ScopeTags {
        let mut tags = records.tags.get(&self.environment).cloned().unwrap_or_default();
        if let RecordChange::Tag { add, remove } = &self.change {
            tags.0.retain(|tag, _| !remove.contains(tag) || add.contains(tag));
            for tag in add {
                tags.0.entry(*tag).or_insert(view.revision());
            }
        }
        tags
    }

    /// The operation that remembers when the tags have changed, if they do.
    fn tag_change(&self, call: Call<'_>, records: &Records) -> Result<Option<Op>, Rejection> {
        let after = self.tags_after(call.view, records);
        let before = records.tags.get(&self.environment).cloned().unwrap_or_default();
        if after == before || call.view.cluster().level() < level::SCOPE_RECORDS {
            return Ok(None);
        }
        let mut changes = records.changes_of_tags(&self.environment, Day::of(call.now_ms));
        if changes.len() >= TAG_CHANGES_MAX {
            let what =
                format!("the scope tags of an environment can change {TAG_CHANGES_MAX} times");
            return Err(ComplianceRejection::Invalid { what }.into());
        }
        changes.push(TagChange {
            revision: call.view.revision(),
            at_ms: call.now_ms,
            author: author(call)?,
            tags: after.0.into_keys().collect(),
        });
        Ok(Some(ROWS.put(record::tag_changes_key(&self.environment), TagChanges(changes).encode())))
    }

    fn op(&self, call: Call<'_>, records: &Records, author: Box<str>) -> Result<Op, Rejection> {
        let environment = &*self.environment;
        let recorded_ms = call.now_ms;
        let missing = |what, control: &Control| {
            let control = control.id.into();
            Rejection::from(ComplianceRejection::NoSuchRecord { what, control })
        };
        Ok(match &self.change {
            RecordChange::Attest { control, item, owner, statement, expires } => {
                check_human(call.view, &author)?;
                let key = record::attestation_key(control.number, environment, item);
                let expires = expires.unwrap_or_else(|| latest_expiry(control, call.now_ms));
                let (owner, statement) = (owner.clone(), statement.clone());
                let row = Attestation { owner, statement, expires, author, recorded_ms };
                ROWS.put(key, row.encode())
            }
            RecordChange::Except { control, owner, reason, expires } => {
                let (owner, reason, expires) = (owner.clone(), reason.clone(), *expires);
                let row = Exception { owner, reason, expires, author, recorded_ms };
                ROWS.put(record::exception_key(control.number, environment), row.encode())
            }
            RecordChange::RemoveAttestation { control, item } => {
                let key = (control.number, self.environment.clone(), item.clone());
                if !records.attestations.contains_key(&key) {
                    return Err(missing("attestation", control));
                }
                ROWS.delete(record::attestation_key(control.number, environment, item))
            }
            RecordChange::RemoveException { control } => {
                let key = (control.number, self.environment.clone());
                if !records.exceptions.contains_key(&key) {
                    return Err(missing("exception", control));
                }
                ROWS.delete(record::exception_key(control.number, environment))
            }
            RecordChange::Protect { control, is_on } => {
                let key = record::protection_key(control.number);
                if *is_on { ROWS.put(key, vec![1].into()) } else { ROWS.delete(key) }
            }
            RecordChange::Tag { .. } => {
                let tags = self.tags_after(call.view, records);
                let key = record::tags_key(environment);
                if tags.0.is_empty() { ROWS.delete(key) } else { ROWS.put(key, tags.encode()) }
            }
        })
    }
}

impl FeatureWrite for ChangeRecord {
    fn describe(&self) -> Description {
        let names =
            |tags: &[Tag]| tags.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let (what, reason) = match &self.change {
            RecordChange::Attest { control, item, owner, statement, .. } => {
                let item = if item.is_empty() { String::new() } else { format!(" for {item}") };
                (format!("attest the control {}{item}, owned by {owner}", control.id), &**statement)
            }
            RecordChange::Except { control, owner, reason, expires } => (
                format!("except the control {} until {expires}, owned by {owner}", control.id),
                &**reason,
            ),
            RecordChange::RemoveAttestation { control, item } => {
                (format!("remove the attestation of the control {} {item}", control.id), "")
            }
            RecordChange::RemoveException { control } => {
                (format!("remove the exception of the control {}", control.id), "")
            }
            RecordChange::Protect { control, is_on: true } => {
                (format!("protect the control {}", control.id), "")
            }
            RecordChange::Protect { control, is_on: false } => {
                (format!("end the protection of the control {}", control.id), "")
            }
            RecordChange::Tag { add, remove } => (
                format!("add the compliance tags [{}] and remove [{}]", names(add), names(remove)),
                "",
            ),
        };
        let environment = Some(&self.environment).filter(|name| !name.is_empty());
        Description::new(what.trim_end()).within(environment).because(reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        let (RecordChange::Attest { control, .. }
        | RecordChange::RemoveAttestation { control, .. }) = &self.change
        else {
            let policy = Requirement::new(Verb::PolicyWrite, Target::Tenant);
            return Ok(Requirements::from_iter([policy]));
        };
        // No built-in role has only this path, so it was granted for this purpose.
        let own = path(Verb::Approve, format!("compliance/{}", control.id));
        let has_own =
            caller.is_some_and(|caller| is_allowed(&caller.rights, std::slice::from_ref(&own)));
        Ok(Requirements::from_iter([if has_own {
            own
        } else {
            path(Verb::Approve, ATTESTATION_PATH.to_owned())
        }]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::OPERATING_RECORDS)?;
        self.check(call)?;
        self.check_environment(view)?;
        let records = Records::read(view)?;
        let op = self.op(call, &records, author(call)?)?;
        let key = match &op {
            Op::Put(put) => put.key.clone(),
            Op::Delete(delete) => delete.range.start.clone(),
            Op::Range(_) | Op::Txn(_) => return Ok(Txn::default()),
        };
        let present = ROWS.row(view, key.clone())?.map_or(0, |row| row.mod_revision);
        let number = records.attestations.len() + records.exceptions.len();
        let adds = matches!(self.change, RecordChange::Attest { .. } | RecordChange::Except { .. });
        if adds && present == 0 && number >= RECORDS_MAX {
            let what = "attestations and exceptions";
            return Err(ComplianceRejection::TooMany { what, limit: RECORDS_MAX }.into());
        }
        let mut ops = vec![op];
        ops.extend(self.tag_change(call, &records)?);
        if self.is_rule() {
            let change = format!("{}:{}", view.revision(), call.now_ms);
            ops.push(Op::put(Space::ACCESS, marker(), change.into()));
        }
        Ok(Txn::guarded(vec![ROWS.unchanged(key, present)], ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
