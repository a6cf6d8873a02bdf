//! Proposals: one entry of the replicated log (`schema/record/proposal.proto`).

use bytes::Bytes;
use meridian_audit::fact::Fact;
use meridian_audit::record::Origin;
use meridian_core::command::{AdminCommand, AlarmKind, Command, Guards, Proposal, Step};
use meridian_core::host::Hosts;
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::stamp::{RequestId, Stamp};

use super::schema::proposal::Command as Body;
use super::{
    Unreadable, after_version, audit, decode_all, decode_versioned, encode_versioned, required,
    schema, tenant, txn,
};

/// The version of proposals without origin; the first byte of the record.
pub const VERSION: u8 = 1;

/// The version of proposals with origin.
pub const VERSION_WITH_ORIGIN: u8 = 2;

/// The version of proposals whose origin has an operation.
pub const VERSION_WITH_OPERATION: u8 = 3;

/// The version of proposals whose origin has an operation and a fact.
pub const VERSION_WITH_FACT: u8 = 4;

/// Encodes a proposal without origin: in version 1, or in version 2 with an empty origin if the command requires it.
pub fn encode(proposal: &Proposal) -> Bytes {
    if proposal.command.level() > level::FIRST || proposal.guards.lease_keys_revision.is_some() {
        return encode_with_origin(proposal, &Origin::default());
    }
    encode_versioned(VERSION, &message(proposal))
}

/// Encodes a proposal with its origin, in the first version that has all of its parts. Older members reject these versions, so
/// they must not be written before all members support them.
pub fn encode_with_origin(proposal: &Proposal, origin: &Origin) -> Bytes {
    let mut message = message(proposal);
    message.origin = Some(audit::write_origin(origin));
    if origin.operation.is_empty() {
        return encode_versioned(VERSION_WITH_ORIGIN, &message);
    }
    message.operation = origin.operation.to_string();
    let Some(fact) = &origin.fact else {
        return encode_versioned(VERSION_WITH_OPERATION, &message);
    };
    message.fact = fact.to_string();
    encode_versioned(VERSION_WITH_FACT, &message)
}

fn message(proposal: &Proposal) -> schema::Proposal {
    schema::Proposal {
        tenant: proposal.tenant.0,
        request_id: proposal
            .request_id
            .as_ref()
            .map_or_else(Bytes::new, |id| id.as_bytes().clone()),
        actor: String::from(&*proposal.actor),
        stamp_unix_ms: proposal.stamp.unix_ms,
        guard_rules_revision: proposal.guards.rules_revision,
        guard_term: proposal.guards.term,
        guard_attached: proposal.guards.lease_keys_revision,
        reserve_bytes: proposal.guards.reserve_bytes,
        origin: None,
        operation: String::new(),
        fact: String::new(),
        command: Some(write(&proposal.command)),
    }
}

/// Decodes a proposal of any version. The result shares no memory with `record`.
pub fn decode(record: &[u8]) -> Result<Proposal, Unreadable> {
    decode_with_origin(record).map(|(proposal, _)| proposal)
}

/// Decodes a proposal and its origin, if it has one.
pub fn decode_with_origin(record: &[u8]) -> Result<(Proposal, Option<Origin>), Unreadable> {
    let version = version_of(record);
    read_message(version, decode_versioned(version, record)?)
}

/// As [`decode_with_origin`], but a transaction shares the memory of the record, which saves several allocations for each put. The
/// caller must copy the keys and values that it keeps.
pub fn decode_shared(record: &Bytes) -> Result<(Proposal, Option<Origin>), Unreadable> {
    let version = version_of(record);
    let body = record.slice_ref(after_version(version, record)?);
    let message: schema::Proposal = decode_all(body)?;
    if !matches!(message.command, Some(Body::Txn(_))) {
        return decode_with_origin(record);
    }
    read_message(version, message)
}

/// The version in which to decode a record.
fn version_of(record: &[u8]) -> u8 {
    match record.first() {
        Some(&version @ (VERSION..VERSION_WITH_FACT)) => version,
        _ => VERSION_WITH_FACT,
    }
}

/// Converts the message of a record of this version.
fn read_message(
    version: u8,
    mut message: schema::Proposal,
) -> Result<(Proposal, Option<Origin>), Unreadable> {
    if message.operation.is_empty() == (version >= VERSION_WITH_OPERATION)
        || message.fact.is_empty() == (version == VERSION_WITH_FACT)
    {
        return Err(Unreadable::Unknown);
    }
    if version != VERSION {
        let mut origin = audit::read_origin(required(message.origin.take(), "origin")?)?;
        origin.operation = std::mem::take(&mut message.operation).into();
        if version == VERSION_WITH_FACT {
            origin.fact = Some(Fact::parse(&message.fact).ok_or(Unreadable::Unknown)?);
        }
        return Ok((parse(message)?, Some(origin)));
    }
    // These fields do not exist in version 1.
    if message.origin.is_some() || message.guard_attached.is_some() {
        return Err(Unreadable::Unknown);
    }
    let proposal = parse(message)?;
    // This command does not exist in version 1.
    if proposal.command.level() > level::FIRST {
        return Err(Unreadable::Unknown);
    }
    Ok((proposal, None))
}

fn parse(message: schema::Proposal) -> Result<Proposal, Unreadable> {
    let request_id = if message.request_id.is_empty() {
        None
    } else {
        let id = RequestId::new(message.request_id)
            .map_err(|_| Unreadable::Invalid { what: "request id" })?;
        Some(id)
    };
    Ok(Proposal {
        tenant: TenantId(message.tenant),
        request_id,
        actor: message.actor.into_boxed_str(),
        stamp: Stamp { unix_ms: message.stamp_unix_ms },
        guards: Guards {
            rules_revision: message.guard_rules_revision,
            term: message.guard_term,
            lease_keys_revision: message.guard_attached,
            reserve_bytes: message.reserve_bytes,
        },
        command: read(required(message.command, "command")?)?,
    })
}

/// Encodes the salt. All zeros mean no salt and are encoded as an empty field.
fn encode_salt(salt: &[u8; 32]) -> Bytes {
    if *salt == [0; 32] { Bytes::new() } else { Bytes::copy_from_slice(salt) }
}

fn write(command: &Command) -> Body {
    match command {
        Command::Txn(txn) => Body::Txn(txn::write(txn)),
        Command::Sequence(steps) => {
            let steps = steps.iter().map(|step| schema::SequenceStep {
                txn: Some(txn::write(&step.txn)),
                operation: step.operation.to_string(),
            });
            Body::Sequence(schema::Sequence { steps: steps.collect() })
        }
        Command::LeaseGrant { id, ttl_seconds } => {
            Body::LeaseGrant(schema::LeaseGrant { id: *id, ttl_seconds: *ttl_seconds })
        }
        Command::LeaseRevoke { id } => Body::LeaseRevoke(schema::LeaseRevoke { id: *id }),
        Command::LeaseCheckpoint { remaining } => {
            let leases = remaining
                .iter()
                .map(|&(id, seconds)| schema::LeaseRemaining { id, seconds })
                .collect();
            Body::LeaseCheckpoint(schema::LeaseCheckpoint { leases })
        }
        Command::Compact { revision } => Body::Compact(schema::Compact { revision: *revision }),
        Command::Admin(command) => write_admin(command),
    }
}

fn write_admin(command: &AdminCommand) -> Body {
    match command {
        AdminCommand::TenantCreate { name, quota, retention } => {
            Body::TenantCreate(schema::TenantCreate {
                name: name.as_str().to_owned(),
                quota: Some(tenant::write_quota(quota)),
                retention: Some(tenant::write_retention(retention)),
            })
        }
        AdminCommand::TenantChange { name, quota, retention } => {
            Body::TenantChange(schema::TenantChange {
                name: name.as_str().to_owned(),
                quota: quota.as_ref().map(tenant::write_quota),
                retention: retention.as_ref().map(tenant::write_retention),
            })
        }
        AdminCommand::TenantDelete { name } => {
            Body::TenantDelete(schema::TenantDelete { name: name.as_str().to_owned() })
        }
        AdminCommand::TenantSwap { first, second, ranges, txns } => {
            let ranges = ranges.iter();
            Body::TenantSwap(schema::TenantSwap {
                first: first.as_str().to_owned(),
                second: second.as_str().to_owned(),
                ranges: ranges.map(|(space, range)| txn::write_range(*space, range)).collect(),
                txns: txns.iter().flat_map(|both| both.iter()).map(txn::write).collect(),
            })
        }
        AdminCommand::Alarm { member, kind, raised } => {
            let kind = match kind {
                AlarmKind::NoSpace => schema::AlarmKind::NoSpace,
                AlarmKind::Corrupt => schema::AlarmKind::Corrupt,
            };
            Body::Alarm(schema::Alarm { member: *member, kind: kind.into(), raised: *raised })
        }
        AdminCommand::MemberPublish(member) => Body::MemberPublish(tenant::write_member(member)),
        AdminCommand::HostsSet(hosts) => Body::HostsSet(hosts.encode()),
        AdminCommand::MemberForget { id } => Body::MemberForget(schema::MemberForget { id: *id }),
        AdminCommand::LevelRaise { level, salt } => {
            Body::LevelRaise(schema::LevelRaise { level: *level, salt: encode_salt(salt) })
        }
        AdminCommand::AuditSwitch { on } => Body::AuditSwitch(schema::AuditSwitch { on: *on }),
        AdminCommand::AuditBatch { node, incarnation, first_seq, records } => {
            Body::AuditBatch(schema::AuditBatch {
                node: *node,
                incarnation: *incarnation,
                first_seq: *first_seq,
                records: records.clone(),
            })
        }
        AdminCommand::AuditCheckpoint { cluster, note, size } => {
            Body::AuditCheckpoint(schema::AuditCheckpoint {
                cluster: *cluster,
                note: note.clone(),
                size: *size,
            })
        }
        AdminCommand::AuditPrune { cluster, before } => {
            Body::AuditPrune(schema::AuditPrune { cluster: *cluster, before: *before })
        }
        AdminCommand::AuditGap { node, incarnation, reason } => Body::AuditGap(schema::AuditGap {
            node: *node,
            incarnation: *incarnation,
            reason: reason.to_string(),
        }),
        AdminCommand::AuditSigner { member, key } => Body::AuditSigner(schema::AuditSigner {
            member: *member,
            key: Bytes::copy_from_slice(key),
        }),
        AdminCommand::AuditTaken { tenant, sink, before } => Body::AuditTaken(schema::AuditTaken {
            tenant: tenant.0,
            sink: sink.to_string(),
            before: *before,
        }),
    }
}

fn read_swap(swap: schema::TenantSwap) -> Result<AdminCommand, Unreadable> {
    let ranges = swap.ranges.into_iter().map(|range| txn::read_range(Some(range)));
    let txns = match <[schema::Txn; 2]>::try_from(swap.txns) {
        Ok([first, second]) => Some(Box::new([txn::read(first, 1)?, txn::read(second, 1)?])),
        Err(txns) if txns.is_empty() => None,
        Err(_) => return Err(Unreadable::Invalid { what: "transactions of a swap" }),
    };
    Ok(AdminCommand::TenantSwap {
        first: tenant::read_name(&swap.first)?,
        second: tenant::read_name(&swap.second)?,
        ranges: ranges.collect::<Result<_, _>>()?,
        txns,
    })
}

fn read_step(step: schema::SequenceStep) -> Result<Step, Unreadable> {
    let txn = txn::read(required(step.txn, "transaction of a step")?, 1)?;
    Ok(Step { txn, operation: step.operation.into() })
}

fn read(command: Body) -> Result<Command, Unreadable> {
    Ok(match command {
        Body::Txn(txn) => Command::Txn(txn::read(txn, 1)?),
        Body::Sequence(sequence) => {
            Command::Sequence(sequence.steps.into_iter().map(read_step).collect::<Result<_, _>>()?)
        }
        Body::LeaseGrant(lease) => {
            Command::LeaseGrant { id: lease.id, ttl_seconds: lease.ttl_seconds }
        }
        Body::LeaseRevoke(lease) => Command::LeaseRevoke { id: lease.id },
        Body::LeaseCheckpoint(checkpoint) => Command::LeaseCheckpoint {
            remaining: checkpoint.leases.into_iter().map(|l| (l.id, l.seconds)).collect(),
        },
        Body::Compact(compact) => Command::Compact { revision: compact.revision },
        Body::TenantCreate(create) => Command::Admin(AdminCommand::TenantCreate {
            name: tenant::read_name(&create.name)?,
            quota: tenant::read_quota(required(create.quota, "quota of a new tenant")?),
            retention: tenant::read_retention(required(
                create.retention,
                "retention of a new tenant",
            )?),
        }),
        Body::TenantChange(change) => Command::Admin(AdminCommand::TenantChange {
            name: tenant::read_name(&change.name)?,
            quota: change.quota.map(tenant::read_quota),
            retention: change.retention.map(tenant::read_retention),
        }),
        Body::TenantDelete(delete) => {
            Command::Admin(AdminCommand::TenantDelete { name: tenant::read_name(&delete.name)? })
        }
        Body::TenantSwap(swap) => Command::Admin(read_swap(swap)?),
        Body::Alarm(alarm) => {
            let kind = match schema::AlarmKind::try_from(alarm.kind) {
                Ok(schema::AlarmKind::NoSpace) => AlarmKind::NoSpace,
                Ok(schema::AlarmKind::Corrupt) => AlarmKind::Corrupt,
                Ok(schema::AlarmKind::Unspecified) | Err(_) => {
                    return Err(Unreadable::Invalid { what: "kind of alarm" });
                }
            };
            Command::Admin(AdminCommand::Alarm { member: alarm.member, kind, raised: alarm.raised })
        }
        Body::MemberPublish(member) => {
            Command::Admin(AdminCommand::MemberPublish(tenant::read_member(member)))
        }
        Body::HostsSet(hosts) => Command::Admin(AdminCommand::HostsSet(
            Hosts::decode(&hosts).ok_or(Unreadable::Invalid { what: "hosts" })?,
        )),
        Body::MemberForget(member) => Command::Admin(AdminCommand::MemberForget { id: member.id }),
        Body::LevelRaise(raise) => Command::Admin(AdminCommand::LevelRaise {
            level: raise.level,
            salt: match &raise.salt[..] {
                [] => [0; 32],
                salt => salt.try_into().map_err(|_| Unreadable::Invalid { what: "salt" })?,
            },
        }),
        Body::AuditSwitch(switch) => Command::Admin(AdminCommand::AuditSwitch { on: switch.on }),
        Body::AuditBatch(batch) => Command::Admin(AdminCommand::AuditBatch {
            node: batch.node,
            incarnation: batch.incarnation,
            first_seq: batch.first_seq,
            records: batch.records,
        }),
        Body::AuditCheckpoint(checkpoint) => Command::Admin(AdminCommand::AuditCheckpoint {
            cluster: checkpoint.cluster,
            note: checkpoint.note,
            size: checkpoint.size,
        }),
        Body::AuditPrune(prune) => Command::Admin(AdminCommand::AuditPrune {
            cluster: prune.cluster,
            before: prune.before,
        }),
        Body::AuditGap(gap) => Command::Admin(AdminCommand::AuditGap {
            node: gap.node,
            incarnation: gap.incarnation,
            reason: gap.reason.into_boxed_str(),
        }),
        Body::AuditSigner(signer) => Command::Admin(AdminCommand::AuditSigner {
            member: signer.member,
            key: (&*signer.key).try_into().map_err(|_| Unreadable::Invalid { what: "key" })?,
        }),
        Body::AuditTaken(taken) => Command::Admin(AdminCommand::AuditTaken {
            tenant: TenantId(taken.tenant),
            sink: taken.sink.into_boxed_str(),
            before: taken.before,
        }),
    })
}
