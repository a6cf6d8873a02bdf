//! The encoding of audit records (`schema/record/audit.proto`).
//!
//! The encoded bytes are stored, hashed into the audit trail and exported unchanged. Therefore a record is encoded only
//! once.

use bytes::Bytes;
use meridian_access::grant::{Address, AuthMethod};
use meridian_audit::fact::{self, Fact};
use meridian_audit::record::{AuditAction, JournalPosition, Origin, Outcome, Record, Row};
use meridian_audit::tree::Hash;
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use meridian_core::stamp::Stamp;
use meridian_core::verb::Verb;

use super::{Unreadable, decode_versioned, encode_versioned, required, schema};

/// The version of the encoding that this program writes and reads. It is the first byte of each record.
pub const VERSION: u8 = 1;

/// Encodes a record. Equal records have equal encodings.
pub fn encode(record: &Record) -> Bytes {
    let (outcome, code) = match &record.outcome {
        Outcome::Done => (schema::AuditOutcome::Done, ""),
        Outcome::Denied { code } => (schema::AuditOutcome::Denied, &**code),
        Outcome::Refused { code } => (schema::AuditOutcome::Refused, &**code),
    };
    let message = schema::AuditRecord {
        tenant: record.tenant.0,
        stamp_unix_ms: record.stamp.unix_ms,
        place: record.log_id.map(|at| schema::AuditPlace { term: at.term, index: at.index }),
        actor: record.actor.to_string(),
        origin: Some(write_origin(&record.origin)),
        request_id: record.request_id.clone().unwrap_or_default(),
        deed: record.deed as i32,
        verb: record.verb.map_or(0, |verb| verb as u32 + 1),
        object: record.object.to_string(),
        revision: record.revision,
        rules_revision: record.rules_revision,
        outcome: outcome.into(),
        code: code.to_owned(),
        rows: record
            .rows
            .iter()
            .map(write_row)
            .chain(record.origin.fact.iter().map(write_fact))
            .collect(),
        rows_count: record.rows_count,
        rows_root: record.rows_root.map_or_else(Bytes::new, write_hash),
        sequence: record.sequence.map(|place| schema::AuditSequence {
            incarnation: place.incarnation,
            number: place.number,
        }),
        more: record.more,
    };
    encode_versioned(VERSION, &message)
}

/// Decodes a record. The result shares no memory with `record`.
pub fn decode(record: &[u8]) -> Result<Record, Unreadable> {
    let mut message: schema::AuditRecord = decode_versioned(VERSION, record)?;
    let fact = message.rows.last().and_then(read_fact);
    message.rows.pop_if(|_| fact.is_some());
    let deed = AuditAction::ALL
        .into_iter()
        .find(|deed| *deed as i32 == message.deed)
        .ok_or(Unreadable::Invalid { what: "deed" })?;
    let code = message.code.into_boxed_str();
    let outcome = match schema::AuditOutcome::try_from(message.outcome) {
        Ok(schema::AuditOutcome::Done) if code.is_empty() => Outcome::Done,
        Ok(schema::AuditOutcome::Denied) => Outcome::Denied { code },
        Ok(schema::AuditOutcome::Refused) => Outcome::Refused { code },
        Ok(schema::AuditOutcome::Done | schema::AuditOutcome::Unspecified) | Err(_) => {
            return Err(Unreadable::Invalid { what: "outcome" });
        }
    };
    let rows_root = match message.rows_root.len() {
        0 => None,
        _ => Some(read_hash(&message.rows_root)?),
    };
    Ok(Record {
        tenant: TenantId(message.tenant),
        stamp: Stamp { unix_ms: message.stamp_unix_ms },
        log_id: message.place.map(|at| LogId { term: at.term, index: at.index }),
        actor: message.actor.into(),
        origin: Origin { fact, ..read_origin(required(message.origin, "origin")?)? },
        request_id: Some(message.request_id).filter(|id| !id.is_empty()),
        deed,
        verb: by_number(Verb::ALL, message.verb, "verb")?,
        object: message.object.into(),
        revision: message.revision,
        rules_revision: message.rules_revision,
        outcome,
        rows: message.rows.into_iter().map(read_row).collect::<Result<_, _>>()?,
        rows_count: message.rows_count,
        rows_root,
        sequence: message
            .sequence
            .map(|place| JournalPosition { incarnation: place.incarnation, number: place.number }),
        more: message.more,
    })
}

pub fn write_origin(origin: &Origin) -> schema::AuditOrigin {
    schema::AuditOrigin {
        proof: origin.proof.map_or(0, |proof| proof as u32 + 1),
        address: origin.address.map_or_else(Bytes::new, |at| Bytes::copy_from_slice(&at.0)),
        member: origin.member,
        grant: origin.grant.to_string(),
        reason: origin.reason.to_string(),
        ticket: origin.ticket.to_string(),
        trace: origin.trace.clone(),
    }
}

pub fn read_origin(origin: schema::AuditOrigin) -> Result<Origin, Unreadable> {
    let address = match origin.address.len() {
        0 => None,
        _ => {
            let bytes = <[u8; 16]>::try_from(&*origin.address);
            Some(Address(bytes.map_err(|_| Unreadable::Invalid { what: "address" })?))
        }
    };
    if !matches!(origin.trace.len(), 0 | 16) {
        return Err(Unreadable::Invalid { what: "trace" });
    }
    Ok(Origin {
        proof: by_number(&AuthMethod::ALL, origin.proof, "proof")?,
        address,
        member: origin.member,
        grant: origin.grant.into(),
        reason: origin.reason.into(),
        ticket: origin.ticket.into(),
        trace: origin.trace,
        operation: "".into(),
        fact: None,
    })
}

/// Decodes an optional enum value. Zero means `None`; any other `number` is the number of the value plus one. `all`
/// contains all values, ordered by number.
fn by_number<T: Copy>(all: &[T], number: u32, what: &'static str) -> Result<Option<T>, Unreadable> {
    let Some(index) = number.checked_sub(1) else {
        return Ok(None);
    };
    let found = all.get(index as usize).copied();
    found.map(Some).ok_or(Unreadable::Invalid { what })
}

fn write_fact(fact: &Fact) -> schema::AuditRow {
    let (space, key) = (fact::SPACE.0.into(), fact.to_string().into());
    schema::AuditRow { space, key, before: None, after: None }
}

fn read_fact(row: &schema::AuditRow) -> Option<Fact> {
    let key = Some(&row.key).filter(|_| row.space == u32::from(fact::SPACE.0))?;
    Fact::parse(std::str::from_utf8(key).ok()?).filter(|fact| write_fact(fact) == *row)
}

fn write_row(row: &Row) -> schema::AuditRow {
    schema::AuditRow {
        space: u32::from(row.space.0),
        key: row.key.clone(),
        before: row.before.map(write_hash),
        after: row.after.map(write_hash),
    }
}

fn read_row(row: schema::AuditRow) -> Result<Row, Unreadable> {
    let space = u8::try_from(row.space).map_err(|_| Unreadable::Invalid { what: "space" })?;
    Ok(Row {
        space: Space(space),
        key: row.key,
        before: row.before.as_deref().map(read_hash).transpose()?,
        after: row.after.as_deref().map(read_hash).transpose()?,
    })
}

fn write_hash(hash: Hash) -> Bytes {
    Bytes::copy_from_slice(&hash)
}

fn read_hash(hash: &[u8]) -> Result<Hash, Unreadable> {
    Hash::try_from(hash).map_err(|_| Unreadable::Invalid { what: "hash" })
}
