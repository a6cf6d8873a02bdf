//! Runs all scripts in `scripts/`.
//!
//! A script contains commands, a line `---`, and the expected output. `UPDATE_GOLDENFILES=1 cargo test -p
//! meridian-domain --test scripts` updates the expected output; review the difference before committing it.
//!
//! ```text
//! state [revision=N] [compacted=N]       set what the tenant's view returns
//! alarm KIND                             raise an alarm: nospace, corrupt
//! tenant NAME                            create a tenant
//! put KEY                                plan a put
//! delete KEY [END]                       plan a delete; END `*` is no upper bound
//! txn OPS [else=OPS] [compares=N]        plan a transaction with N compares of the key `c`
//! read OPS                               run a read-only transaction
//! grant TTL | compact REVISION           plan a lease (at least 2 s) or a compaction
//! create-tenant NAME | delete-tenant NAME
//! ...                                    access control: see `tests/rules/mod.rs`
//!
//! OPS = OP { ; OP }      OP = put KEY | delete KEY [END] | range KEY [@REVISION] | `{` OPS `|` OPS `}`
//! ```
//!
//! `""` is the empty key. The output is the planned command, or the code and text of the rejection, followed by the
//! hint if there is one.
#![allow(clippy::unwrap_used, reason = "tests")]

mod rules;

use std::error::Error;
use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::vec::IntoIter;

use bytes::Bytes;
use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{AdminCommand, AlarmKind, Command};
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::kv::{Delete, Put, Range};
use meridian_domain::name::TenantName;
use meridian_domain::plan::plan;
use meridian_domain::query;
use meridian_domain::rejection::Rejection;
use meridian_domain::tenant::{Quota, Retention};
use meridian_domain::txn::{Compare, Op, Operand, Relation, Txn};
use test_tenant::TestTenant;

type Failure = Box<dyn Error>;

// ---- the tenant that scripts use ------------------------------------------------------------------------

/// Runs script commands on a tenant in memory.
struct ScriptRunner(TestTenant);

impl ScriptRunner {
    fn plan(&self, intent: Intent) -> String {
        match plan(&CHECKS, self.0.call(&Principal::Anonymous), intent) {
            Ok(plan) => format_command(&plan.command),
            Err(rejection) => format_rejection(&rejection),
        }
    }

    fn read(&self, txn: Txn) -> String {
        match answer(self.0.call(&Principal::Anonymous), &query::Txn(txn)) {
            Ok(answer) => format!("answers: {}\n", answer.content.replies.len()),
            Err(rejection) => format_rejection(&rejection),
        }
    }
}

fn format_command(command: &Command) -> String {
    match command {
        Command::Txn(txn) => {
            format!("txn: {} success, {} failure\n", txn.success.len(), txn.failure.len())
        }
        other => format!("{other:?}\n"),
    }
}

fn format_rejection(rejection: &Rejection) -> String {
    let hint = rejection.hint().map(|hint| format!("\n  {hint}")).unwrap_or_default();
    format!("{}: {rejection}{hint}\n", rejection.code())
}

// ---- the commands ---------------------------------------------------------------------------------------

type Words<'a> = Peekable<IntoIter<&'a str>>;

/// Parses one branch of a transaction.
fn branch(text: &str) -> Result<Vec<Op>, Failure> {
    let mut spaced = text.to_owned();
    for mark in [";", "{", "|", "}"] {
        spaced = spaced.replace(mark, &format!(" {mark} "));
    }
    let mut arguments = spaced.split_whitespace().collect::<Vec<_>>().into_iter().peekable();
    let parsed = ops(&mut arguments)?;
    match arguments.next() {
        None => Ok(parsed),
        Some(rest) => Err(format!("unexpected {rest:?}").into()),
    }
}

/// Parses operations up to a closing `|` or `}` or the end.
fn ops(arguments: &mut Words<'_>) -> Result<Vec<Op>, Failure> {
    let mut parsed = vec![];
    while arguments.peek().is_some_and(|word| !["|", "}"].contains(word)) {
        parsed.push(op(arguments)?);
        arguments.next_if_eq(&";");
    }
    Ok(parsed)
}

fn op(arguments: &mut Words<'_>) -> Result<Op, Failure> {
    let is_argument = |word: &&str| ![";", "{", "|", "}"].contains(word);
    let verb = arguments.next().ok_or("no operation")?;
    if verb == "{" {
        let success = ops(arguments)?;
        arguments.next_if_eq(&"|").ok_or("a nested transaction is { OPS | OPS }")?;
        let failure = ops(arguments)?;
        arguments.next_if_eq(&"}").ok_or("a nested transaction ends with }")?;
        return Ok(Op::Txn(Txn { compares: vec![], success, failure }));
    }
    let key = arguments.next_if(is_argument).ok_or("no key")?;
    let extra = arguments.next_if(is_argument);
    match (verb, extra) {
        ("put", None) => Ok(Op::Put(put(key))),
        ("delete", end) => Ok(Op::Delete(delete(key, end))),
        ("range", revision) => {
            let mut range = Range::of(Space::RAW, KeyRange::single(bytes_of(key)));
            if let Some(revision) = revision {
                range.revision = revision.trim_start_matches('@').parse()?;
            }
            Ok(Op::Range(range))
        }
        (verb, extra) => Err(format!("{verb:?} {key:?} {extra:?} is no operation").into()),
    }
}

fn bytes_of(key: &str) -> Bytes {
    if key == "\"\"" { Bytes::new() } else { Bytes::copy_from_slice(key.as_bytes()) }
}

fn text_of(word: &str) -> Box<str> {
    if word == "\"\"" { "".into() } else { word.into() }
}

fn put(key: &str) -> Put {
    let value = Some(Bytes::new());
    Put { space: Space::RAW, key: bytes_of(key), value, lease: Some(0), prev_kv: false }
}

fn delete(key: &str, end: Option<&str>) -> Delete {
    let end = match end {
        None => RangeEnd::Single,
        Some("*") => RangeEnd::Open,
        Some(end) => RangeEnd::Before(bytes_of(end)),
    };
    let range = KeyRange { start: bytes_of(key), end };
    Delete { space: Space::RAW, range, prev_kv: false }
}

fn compares(count: usize) -> Vec<Compare> {
    let compare = Compare {
        space: Space::RAW,
        range: KeyRange::single(bytes_of("c")),
        relation: Relation::Equal,
        operand: Operand::Version(0),
    };
    vec![compare; count]
}

impl goldenscript::Runner for ScriptRunner {
    type Command = goldenscript::Command;

    fn run(
        &mut self,
        command: &goldenscript::Command,
        _: &goldenscript::Context,
    ) -> Result<String, Failure> {
        let mut args = command.consume_args();
        let first = args.next_pos().unwrap_or_default();
        let output = match command.name.as_str() {
            "state" => {
                if let Some(revision) = args.take_key("revision") {
                    self.0.revision = revision.parse()?;
                }
                if let Some(compacted) = args.take_key("compacted") {
                    self.0.compacted = compacted.parse()?;
                }
                String::new()
            }
            "alarm" => {
                let kind = match first {
                    "nospace" => AlarmKind::NoSpace,
                    "corrupt" => AlarmKind::Corrupt,
                    other => return Err(format!("unknown alarm {other}").into()),
                };
                self.0.alarms.push((1, kind));
                String::new()
            }
            "tenant" => {
                self.0.others.push(test_tenant::record(2, first));
                String::new()
            }
            "put" => self.plan(Intent::Put(put(first))),
            "delete" => self.plan(Intent::Delete(delete(first, args.next_pos()))),
            "txn" => self.plan(Intent::Txn(Txn {
                success: branch(first)?,
                failure: branch(args.take_key("else").unwrap_or_default())?,
                compares: compares(args.take_key("compares").unwrap_or("0").parse()?),
            })),
            "read" => self.read(Txn { success: branch(first)?, ..Txn::default() }),
            "grant" => self.plan(Intent::LeaseGrant {
                id: 7,
                ttl_seconds: first.parse()?,
                ttl_seconds_min: 2,
            }),
            "compact" => self.plan(Intent::Compact { revision: first.parse()? }),
            "create-tenant" => self.plan(Intent::Admin(AdminCommand::TenantCreate {
                name: TenantName::new(first)?,
                quota: Quota::default(),
                retention: Retention::default(),
            })),
            "delete-tenant" => self
                .plan(Intent::Admin(AdminCommand::TenantDelete { name: TenantName::new(first)? })),
            _ => return rules::run(&mut self.0, command),
        };
        args.reject_next()?;
        Ok(output)
    }
}

// ---- all scripts ----------------------------------------------------------------------------------------

fn scripts(folder: &Path, paths: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            scripts(&path, paths);
        } else {
            paths.push(path);
        }
    }
}

#[test]
fn every_script_holds() {
    let mut paths = vec![];
    scripts(&Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts"), &mut paths);
    paths.sort();
    assert!(paths.len() >= 7, "only {paths:?} were found");
    for path in paths {
        goldenscript::run(&mut ScriptRunner(TestTenant::empty()), &path)
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}
