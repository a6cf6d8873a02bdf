//! The records of used exceptions. Each waits until another person who could have approved the write has reviewed it.
//!
//! An open record is independent of the history, so that neither its retention nor later changes hide it. A reviewed one is removed
//! with the record of its change.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;

use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{Exception, Reach};
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_core::{encoding, level, limits};

use super::Passage;
use crate::change::history::Record;
use crate::change::permissions::has_deny_grant;
use crate::change::plan::{author, check_approver};
use crate::key::{self, Key};
use crate::name::{ChangeId, Environment};
use crate::paths::{any_key, everything, path, row_path};
use crate::reader::{RowReader, Rows};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState, WriteStamp, last_option};

/// The maximum number of permission paths in a record. The review of a larger change needs `approve` on everything.
const PATHS_MAX: usize = 64;

/// One use of an exception.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExceptionUse {
    pub exception: Exception,
    pub author: Box<str>,
    /// Empty if it is the author.
    pub applied_by: Box<str>,
    pub reason: Box<str>,
    pub environments: BTreeSet<Environment>,
    /// See [`Passage::bypassed`].
    pub bypassed: Vec<Box<str>>,
    /// The permission paths of what was changed; empty if there are too many.
    pub paths: BTreeSet<Box<str>>,
    pub review: Option<Review>,
    /// See [`Passage::protectors`]. `None` if there were none, and in records of earlier releases.
    pub protectors: Option<BTreeMap<Environment, Environment>>,
}

/// Who has looked at the use of an exception afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Review {
    pub reviewer: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    pub text: Box<str>,
}

encoding! {
    struct ExceptionUse {
        exception, author, applied_by, reason, environments, bypassed, paths, review,
        protectors as last_option
    }
    struct Review { reviewer, at_ms, text }
}

impl RowState for ExceptionUse {
    const KIND: &'static str = "the use of an exception";
}

impl ExceptionUse {
    /// A verb on everything that was changed.
    ///
    /// A role on a protected environment covers a child only until that is moved or deleted. So the
    /// verb on the same path in the child's [protector](Self::protectors) is also sufficient.
    pub fn required(&self, verb: Verb, caller: Option<&Caller>) -> Requirements {
        if self.paths.is_empty() {
            return Requirements::from_iter([everything(verb)]);
        }
        let required_for = |at: &str| {
            let own = path(verb, at.to_owned());
            let inherited = self.in_protector(at).map(|at| path(verb, at));
            let is_sufficient = |inherited: &Requirement| {
                caller.is_some_and(|Caller { rights, .. }| {
                    is_allowed(rights, from_ref(inherited))
                        && !has_deny_grant(rights, from_ref(&own))
                })
            };
            inherited.filter(is_sufficient).unwrap_or(own)
        };
        self.paths.iter().map(|at| required_for(at)).collect()
    }

    /// The same path in the protector, if it belongs to an environment that had one.
    fn in_protector(&self, at: &str) -> Option<String> {
        let (kind, below) = at.split_once("environment/")?;
        let (name, rest) = below.split_at(below.find('/').unwrap_or(below.len()));
        let protector = self.protectors.as_ref()?.get(&Environment::new(name).ok()?)?;
        matches!(kind, "" | "secret/" | "binding/" | "credentials/")
            .then(|| format!("{kind}environment/{protector}{rest}"))
    }

    /// Checks that a caller who has `approve` on what was changed may review it.
    pub fn check_reviewer(&self, call: Call<'_>) -> Result<(), Rejection> {
        let caller = author(call)?;
        for person in [&self.author, &self.applied_by].into_iter().filter(|name| !name.is_empty()) {
            check_approver(call.view, call.principal, person, &caller)?;
        }
        let meridian_access::Principal::Caller(caller) = call.principal else { return Ok(()) };
        for environment in &self.environments {
            let required = [path(Verb::Approve, format!("environment/{environment}"))];
            if has_deny_grant(&caller.rights, &required) {
                let environment = environment.to_string();
                return Err(ConfigRejection::ReviewDenied { environment }.into());
            }
        }
        Ok(())
    }
}

/// The operation that stores the use of an exception, if the write has needed one.
pub(in crate::change) fn put(
    view: &dyn View,
    record: &Record,
    passage: &Passage,
    stamp: &WriteStamp,
) -> Option<Op> {
    let exception = passage.exception.filter(|_| view.cluster().level() >= level::GUARD_RECORDS)?;
    let paths = record.items.iter().filter_map(|item| row_path(&Key::decode(&item.key)?));
    let paths: BTreeSet<Box<str>> = paths.map(Into::into).collect();
    let has_protectors =
        !passage.protectors.is_empty() && view.cluster().level() >= level::EXCEPTION_PROTECTORS;
    let used = ExceptionUse {
        exception,
        author: record.author.clone(),
        applied_by: record.applied_by.clone(),
        reason: record.reason.clone(),
        environments: passage.environments.clone(),
        bypassed: passage.bypassed.clone(),
        paths: if paths.len() > PATHS_MAX { BTreeSet::new() } else { paths },
        review: passage.review.as_ref().map(|review| Review {
            reviewer: record.author.clone(),
            at_ms: stamp.at_ms,
            text: review.to_string().into(),
        }),
        protectors: has_protectors.then(|| passage.protectors.clone()),
    };
    // People have approved the range of a forecast, so its steps do not wait for a review.
    let is_reviewed = used.review.is_some() || exception == Exception::ForecastScaling;
    let key = Key::Exception { is_reviewed, change: stamp.change.clone(), at_ms: stamp.at_ms };
    let row = Row::new(used.encode(), vec![stamp.clone()]);
    Some(Space::CONFIG.put(key.encode(), row.encode()))
}

/// The exception that the change with this record of the history has used.
pub fn find(
    rows: &impl Rows,
    change: &ChangeId,
    at_ms: u64,
) -> Result<Option<ExceptionUse>, Rejection> {
    let key = |is_reviewed| Key::Exception { is_reviewed, change: change.clone(), at_ms };
    match rows.state(&key(false))? {
        None => rows.state(&key(true)),
        open => Ok(open),
    }
}

/// Whether a change with this name has used an exception that nobody has reviewed.
pub(in crate::change) fn is_open(view: &dyn View, change: &ChangeId) -> Result<bool, Rejection> {
    Ok(Space::CONFIG.count(view, KeyRange::prefix(key::exceptions(false, change)))? > 0)
}

/// The operation that removes the reviewed uses of a change whose history expires.
pub(in crate::change) fn remove_reviewed(
    view: &dyn View,
    change: &ChangeId,
) -> Result<Option<Op>, Rejection> {
    let range = KeyRange::prefix(key::exceptions(true, change));
    let exists = Space::CONFIG.count(view, range.clone())? > 0;
    Ok(exists.then(|| Op::delete(Space::CONFIG, range)))
}

/// Marks the exceptions that a change has used as reviewed. Without effect if they are reviewed already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewException {
    pub change: ChangeId,
    pub text: Box<str>,
}

impl FeatureWrite for ReviewException {
    fn describe(&self) -> Description {
        Description::new(format!("review the exception of the change {}", self.change))
            .because(&self.text)
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = Requirements::from_iter([any_key(Verb::Approve)]);
        for (_, held) in RowReader::of(view).scan(&key::exceptions(false, &self.change))? {
            required.extend(held.state::<ExceptionUse>()?.required(Verb::Approve, caller));
        }
        Ok(required)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        if self.text.len() > limits::REASON_BYTES_MAX {
            return Err(ConfigRejection::TooLarge {
                what: "the text of a review".into(),
                size: self.text.len(),
                unit: "bytes",
                limit: limits::REASON_BYTES_MAX,
            }
            .into());
        }
        let reader = RowReader::of(call.view);
        let open = reader.scan(&key::exceptions(false, &self.change))?;
        if open.is_empty() && reader.scan(&key::exceptions(true, &self.change))?.is_empty() {
            let (what, name) = ("exception of change", self.change.to_string());
            return Err(ConfigRejection::NotFound { what, name }.into());
        }
        let mut ops = vec![];
        for (key, held) in open {
            let Key::Exception { change, at_ms, .. } = key.clone() else { continue };
            let mut used: ExceptionUse = held.state()?;
            used.check_reviewer(call)?;
            let text = self.text.trim().into();
            used.review = Some(Review { reviewer: author(call)?, at_ms: call.now_ms, text });
            let stamps = held.kept_stamp().into_iter().collect();
            let row = Row::new(used.encode(), stamps);
            let reviewed = Key::Exception { is_reviewed: true, change, at_ms };
            ops.push(Space::CONFIG.delete(key.encode()));
            ops.push(Space::CONFIG.put(reviewed.encode(), row.encode()));
        }
        Ok(Txn::guarded(reader.preconditions()?, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// Never change these bytes: stored uses of exceptions could no longer be read.
    #[test]
    fn frozen_bytes_of_a_use_and_its_keys() {
        let used = ExceptionUse {
            exception: Exception::KillSwitch,
            author: "a".into(),
            applied_by: "".into(),
            reason: "r".into(),
            environments: [Environment::new("prod").unwrap()].into(),
            bypassed: vec!["b".into()],
            paths: ["p".into()].into(),
            review: Some(Review { reviewer: "v".into(), at_ms: 300, text: "t".into() }),
            protectors: None,
        };
        let frozen = b"\x01\x01a\0\x01r\x01\x04prod\x01\x01b\x01\x01p\x01\x01v\xac\x02\x01t";
        assert_eq!(used.encode(), &frozen[..]);
        assert_eq!(ExceptionUse::decode(frozen), Ok(used.clone()));

        let [child, parent] = ["eu", "prod"].map(|name| Environment::new(name).unwrap());
        let used = ExceptionUse { protectors: Some([(child, parent)].into()), ..used };
        let frozen = [&frozen[..], b"\x01\x01\x02eu\x04prod"].concat();
        assert_eq!(used.encode(), frozen);
        assert_eq!(ExceptionUse::decode(&frozen), Ok(used));

        let change = || ChangeId::new("c").unwrap();
        for (key, frozen) in [
            (
                Key::Exception { is_reviewed: false, change: change(), at_ms: 1 },
                &b"uc\0\0\0\0\0\0\0\0\x01"[..],
            ),
            (
                Key::Exception { is_reviewed: true, change: change(), at_ms: 1 },
                b"wc\0\0\0\0\0\0\0\0\x01",
            ),
            (Key::Refusals(Environment::new("prod").unwrap()), b"nprod"),
            (Key::Exchange, b"y"),
            (Key::Setting { path: "secret".into(), what: "keys".into() }, b"zsecret\0keys"),
        ] {
            assert_eq!(key.encode(), frozen);
            assert_eq!(Key::decode(frozen), Some(key));
        }
    }
}
