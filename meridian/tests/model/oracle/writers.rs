//! Counts which writers have changed the same object. Faults hide where two features meet, so each of them must meet others.
//!
//! A change has several writers: a rollout of `flag set` counts for the rollout, the operation, and the kinds of its edits. The writers
//! of one change have not met each other.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::access::reach::Exception;
use serde_json::Value;

use super::verdict::Interval;
use super::view::Object;
use crate::api::{list, text};
use crate::commands::{APPLY, IMPORT};
use crate::reach::Reached;

/// Meets each writer that changes anything while a flag is stopped.
pub const STOP: &str = "a standing stop";

/// The writers that are in no list of the product.
const UNLISTED: [&str; 7] =
    [APPLY, IMPORT, "Tenant.Swap", "Experiment.Decide", "rollout", "schedule", "run"];

/// The entries of the product's lists that write no values. They are counted, but need not meet anybody.
const WITHOUT_VALUES: [&str; 16] = [
    "set_freeze",
    "remove_freeze",
    "put_schema",
    "remove_schema",
    "bind_schema",
    "unbind_schema",
    "bind_keys",
    "unbind_keys",
    "keep_history",
    "refuse_exceptions",
    "allow_exchange",
    "owner",
    "reviewed",
    "applied_file",
    "erasure",
    "secret-restore",
];

/// The writers that must meet another one. Meetings cannot arrange every exception, and each of those must be used anyway.
pub fn required() -> Vec<String> {
    let mut all = listed();
    all.retain(|writer| !Exception::ALL.iter().any(|exception| exception.name() == writer));
    all
}

/// All kinds of edits, operations on flags, exceptions and other ways that write values.
pub fn listed() -> Vec<String> {
    let mut all = alternatives("ConfigEdit", "edit");
    all.extend(operations().iter().map(|name| format!("flag {name}")));
    all.extend(Exception::ALL.map(|exception| exception.name().to_owned()));
    all.extend(UNLISTED.map(str::to_owned));
    all.retain(|writer| !WITHOUT_VALUES.contains(&writer.as_str()));
    all
}

/// The operations of `Flag.Edits`.
pub fn operations() -> Vec<String> {
    alternatives("FlagEditsRequest", "operation")
}

fn alternatives(message: &str, oneof: &str) -> Vec<String> {
    let name = format!("meridian.v1.{message}");
    let message = meridian_proto::descriptors().get_message_by_name(&name).unwrap();
    let oneof = message.oneofs().find(|it| it.name() == oneof).unwrap();
    oneof.fields().map(|field| field.name().to_owned()).collect()
}

#[derive(Default)]
pub struct Writers {
    /// Who has changed each document, secret or setting.
    by_object: BTreeMap<String, BTreeSet<String>>,
}

impl Writers {
    pub fn note(&mut self, interval: &Interval<'_>, reached: &mut Reached) {
        for record in interval.records().into_iter().rev() {
            let writers = of_record(interval, record);
            for object in objects(interval, record) {
                let earlier = self.by_object.entry(object).or_default();
                for writer in &writers {
                    for other in earlier.iter().filter(|other| *other != writer) {
                        reached.meet([writer.clone(), other.clone()]);
                    }
                }
                earlier.extend(writers.iter().cloned());
            }
        }
    }
}

/// The writers of a new record.
pub fn of_record(interval: &Interval<'_>, record: &Value) -> Vec<String> {
    let id = text(&record["id"]);
    let mut found = Vec::from_iter(record["exception"].as_str().map(str::to_owned));
    let Some(change) = interval.ledger.change(id) else {
        found.extend(interval.call.map(|call| call.method.clone()));
        return found;
    };

    found.extend(change.kinds.iter().cloned());
    found.extend(change.operation.iter().map(|name| format!("flag {name}")));
    let ways = [
        ("rollout", change.is_rolled_out),
        ("schedule", change.is_scheduled),
        ("run", id.starts_with("run-")),
    ];
    found.extend(ways.iter().filter(|(_, is_used)| *is_used).map(|(way, _)| (*way).to_owned()));
    found
}

/// What a record has edited, and what readers have noticed if nothing else can be the cause. All layers of a document are one object.
fn objects(interval: &Interval<'_>, record: &Value) -> BTreeSet<String> {
    let edited = list(&record["items"]).iter().map(|item| {
        item["layer"]["document"].as_str().unwrap_or_else(|| text(&item["what"])).to_owned()
    });
    let is_alone = interval.records().len() == 1;
    let noticed = interval.differences.iter().filter_map(|it| match &it.spot.object {
        Object::Document { name, .. } if is_alone => Some((*name).to_owned()),
        Object::Secret(name) if is_alone => Some(name.clone()),
        _ => None,
    });
    edited.chain(noticed).collect()
}
