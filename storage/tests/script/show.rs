//! Formats replies for scripts.

use std::fmt::Write;

use bytes::Bytes;
use meridian_core::command::{Commit, Receipt, Reply, Verdict};
use meridian_core::kv::{KeyValue, RangeReply};
use meridian_core::rejection::Rejection;
use meridian_core::tenant::{TenantRecord, Usage};
use meridian_core::txn::{OpReply, TxnReply};
use meridian_core::view::LeaseView;
use meridian_storage::row::Version;

fn text(bytes: &[u8]) -> String {
    bytes.escape_ascii().to_string()
}

fn kv(kv: &KeyValue) -> String {
    let KeyValue { key, create_revision: c, mod_revision: m, version: v, value, lease } = kv;
    let lease = if *lease == 0 { String::new() } else { format!(" lease={lease}") };
    format!("{}={} create={c} mod={m} version={v}{lease}", text(key), text(value))
}

pub fn range(reply: &RangeReply) -> String {
    let mut output = format!(" count {}{}\n", reply.count, if reply.more { ", more" } else { "" });
    for row in &reply.kvs {
        let _ = writeln!(output, "  {}", kv(row));
    }
    output
}

pub fn refused(rejection: &Rejection) -> String {
    let hint = rejection.hint().map(|hint| format!("\n  {hint}")).unwrap_or_default();
    format!("{}: {rejection}{hint}\n", rejection.code())
}

pub fn receipt(receipt: &Receipt) -> String {
    let revision = receipt.revision;
    match &receipt.verdict {
        Verdict::Stale => format!("@{revision} stale\n"),
        Verdict::Rejected(rejection) => format!("@{revision} {}", refused(rejection)),
        Verdict::Applied(reply) => match reply {
            Reply::Txn(txn) => match (txn.replies.as_slice(), txn.succeeded) {
                ([reply @ (OpReply::Put { .. } | OpReply::Delete { .. })], true) => {
                    format!("@{revision} {}", op(reply, 0))
                }
                _ => format!("@{revision} {}", branch(txn, 0)),
            },
            Reply::LeaseGranted { id, ttl_seconds } => {
                format!("@{revision} lease {id} for {ttl_seconds} s\n")
            }
            Reply::Tenant(record) => {
                format!("@{revision} tenant {} is {}\n", record.name, record.id)
            }
            Reply::Alarm { changed } => format!("@{revision} alarm changed: {changed}\n"),
            Reply::Done => format!("@{revision} done\n"),
        },
    }
}

fn branch(reply: &TxnReply, depth: usize) -> String {
    let mut output = format!("txn {}\n", if reply.succeeded { "success" } else { "failure" });
    for op_reply in &reply.replies {
        let _ = write!(output, "{}- {}", "  ".repeat(depth), op(op_reply, depth + 1));
    }
    output
}

fn op(reply: &OpReply, depth: usize) -> String {
    let indent = "  ".repeat(depth + 1);
    match reply {
        OpReply::Put { revision, prev_kv } => {
            let mut output = format!("put @{revision}\n");
            if let Some(prev) = prev_kv {
                let _ = writeln!(output, "{indent}was {}", kv(prev));
            }
            output
        }
        OpReply::Delete { revision, deleted, prev_kvs } => {
            let mut output = format!("delete @{revision}: {deleted}\n");
            for prev in prev_kvs {
                let _ = writeln!(output, "{indent}was {}", kv(prev));
            }
            output
        }
        OpReply::Range { revision, reply } => {
            let mut output = format!("get @{revision} count {}\n", reply.count);
            for row in &reply.kvs {
                let _ = writeln!(output, "{indent}{}", kv(row));
            }
            output
        }
        OpReply::Txn(inner) => branch(inner, depth),
    }
}

/// Formats the changes of a commit from history.
pub fn commit(commit: &Commit) -> String {
    let mut output = String::new();
    for (sub, change) in commit.changes.rows.iter().enumerate() {
        let revision = commit.changes.revision;
        let before = change.before.as_ref().map_or("nothing".into(), |kv| text(&kv.value));
        let after = match &change.after {
            Some(after) => format!("put {}", kv(after)),
            None => format!("delete {}", text(&change.key)),
        };
        let _ = writeln!(output, "    {revision}.{sub} {after} (was {before})");
    }
    output
}

pub fn version(version: &Version) -> String {
    let (revision, sub) = (version.at.revision, version.at.sub);
    match &version.after {
        Some(after) => {
            format!("{revision}.{sub} put {}={}\n", text(&after.key), text(&after.value))
        }
        None => format!("{revision}.{sub} delete {}\n", text(&version.key)),
    }
}

pub fn lease(lease: Option<LeaseView>, keys: &[Bytes]) -> String {
    let Some(lease) = lease else {
        return "gone\n".into();
    };
    let keys: Vec<String> = keys.iter().map(|key| text(key)).collect();
    format!(
        "lease {} for {} s, checkpoint {} s, keys [{}]\n",
        lease.id,
        lease.ttl_seconds,
        lease.checkpoint_seconds,
        keys.join(" ")
    )
}

pub fn tenant((record, usage): &(TenantRecord, Usage)) -> String {
    format!(
        "{} {}: {} keys of {}, {} bytes of {}\n",
        record.id, record.name, usage.keys, record.quota.keys, usage.bytes, record.quota.bytes
    )
}
