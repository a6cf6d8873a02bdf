//! `meridian txn`: compares and changes keys in one transaction.
//!
//! Requests are parsed like the command line of `meridian kv` and accept the same options.

mod parse;

pub(crate) use self::parse::words;

use std::io::{BufRead, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser};
use meridian_client::{Client, Compare, Op, OpAnswer, TxnAnswer};
use serde_json::{Value, json};

use super::failure::Failure;
use super::kv::{DelArgs, GetArgs, PutArgs, show_deleted, show_found};
use super::out::Out;

/// Compares keys and runs one of two lists of requests atomically.
///
/// Without options for conditions and requests, the transaction is read from a file or from standard input, in
/// etcdctl's format: conditions, an empty line, requests to run if all conditions hold, an empty line, requests to run
/// otherwise.
///
///   mod("key1") > "0"
///
///   put key1 "changed"
///
///   put key1 "created"
///
/// Conditions compare the value, version (ver), create, mod or lease of a key with = != < >.
/// Requests are put, get and del with the options of `meridian kv`.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Txn {
    /// A condition that must hold, for example 'mod("a") = "7"'
    #[arg(long, short, value_name = "COMPARE")]
    compare: Vec<String>,
    /// A request to run if all conditions hold, for example 'put a 1'
    #[arg(long, short, value_name = "REQUEST")]
    success: Vec<String>,
    /// A request to run otherwise
    #[arg(long, short, value_name = "REQUEST")]
    failure: Vec<String>,
    /// Read the transaction from a file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["compare", "success", "failure"])]
    file: Option<PathBuf>,
    /// Prompt for the parts of the transaction
    #[arg(long, short, conflicts_with_all = ["compare", "success", "failure", "file"])]
    interactive: bool,
}

/// A request, with the syntax of `meridian kv`.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_subcommand = true, color = clap::ColorChoice::Never)]
enum Request {
    Put(PutArgs),
    Get(GetArgs),
    #[command(alias = "delete")]
    Del(DelArgs),
}

/// The three lists of a transaction, as text.
#[derive(Debug, Default, PartialEq, Eq)]
struct TransactionText {
    compares: Vec<String>,
    success: Vec<String>,
    failure: Vec<String>,
}

/// The three lists of a transaction, parsed.
struct Transaction {
    compares: Vec<Compare>,
    success: Vec<Op>,
    failure: Vec<Op>,
}

impl TransactionText {
    fn read(&self) -> Result<Transaction, Failure> {
        let compare = |line: &String| parse::parse_condition(line).map_err(Failure::usage);
        let ops = |lines: &[String]| {
            let ops = lines.iter().map(|line| parse_request(line));
            ops.collect::<Result<Vec<Op>, Failure>>()
        };
        Ok(Transaction {
            compares: self.compares.iter().map(compare).collect::<Result<_, _>>()?,
            success: ops(&self.success)?,
            failure: ops(&self.failure)?,
        })
    }
}

/// Parses text like the standard input of `meridian txn`, without sending anything.
pub(super) fn check(text: &[u8]) -> Result<(), Failure> {
    read_sections(text, false)?.read().map(drop)
}

impl Txn {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let parts = self.lines()?.read()?;
        let mut txn = client.txn();
        for compare in parts.compares {
            txn = txn.when(compare);
        }
        for op in parts.success {
            txn = txn.then(op);
        }
        for op in parts.failure {
            txn = txn.otherwise(op);
        }
        show(out, &txn.await?)?;
        Ok(ExitCode::SUCCESS)
    }

    fn lines(&self) -> Result<TransactionText, Failure> {
        let by_flags = TransactionText {
            compares: self.compare.clone(),
            success: self.success.clone(),
            failure: self.failure.clone(),
        };
        if by_flags != TransactionText::default() {
            return Ok(by_flags);
        }
        if let Some(path) = &self.file {
            let what = format!("cannot read {}", path.display());
            let file = std::fs::File::open(path).map_err(|error| Failure::io(&what, &error))?;
            return read_sections(std::io::BufReader::new(file), false);
        }
        let stdin = std::io::stdin();
        let prompt = self.interactive || stdin.is_terminal();
        read_sections(stdin.lock(), prompt)
    }
}

/// Reads three sections, each of which ends with an empty line.
fn read_sections(input: impl BufRead, prompt: bool) -> Result<TransactionText, Failure> {
    let mut input = input.lines();
    let mut section = |title: &str| {
        if prompt {
            eprintln!("{title}");
        }
        let mut lines = vec![];
        for line in input.by_ref() {
            let line = line.map_err(|error| Failure::io("cannot read the transaction", &error))?;
            if line.trim().is_empty() {
                break;
            }
            lines.push(line);
        }
        Ok::<_, Failure>(lines)
    };
    Ok(TransactionText {
        compares: section("compares:")?,
        success: section("success requests (get, put, del):")?,
        failure: section("failure requests (get, put, del):")?,
    })
}

/// Parses a request.
fn parse_request(line: &str) -> Result<Op, Failure> {
    let words = parse::words(line).map_err(Failure::usage)?;
    let request = Request::try_parse_from(words).map_err(|error| {
        let text = error.to_string();
        let first = text
            .lines()
            .next()
            .unwrap_or_default()
            .trim_start_matches("error: ");
        Failure::usage(format!("{line:?} is not a request: {first}"))
            .hint("requests are `put KEY VALUE`, `get KEY` and `del KEY`, with the options of `meridian kv`")
    })?;
    Ok(match request {
        Request::Put(put) => put.op()?.into(),
        Request::Get(get) => get.op()?.into(),
        Request::Del(del) => del.op().into(),
    })
}

fn show(out: &mut Out, answer: &TxnAnswer) -> Result<(), Failure> {
    let json = answer_json(out, answer);
    out.show(&json, |out| {
        out.line(if answer.succeeded { "SUCCESS" } else { "FAILURE" })?;
        for op in &answer.answers {
            out.line("")?;
            match op {
                OpAnswer::Put(written) => {
                    out.line("OK")?;
                    if let Some(kv) = &written.prev_kv {
                        out.bytes(&kv.key)?;
                        out.bytes(&kv.value)?;
                    }
                }
                OpAnswer::Delete(deleted) => show_deleted(out, deleted)?,
                OpAnswer::Range(found) => show_found(out, found)?,
                OpAnswer::Txn(inner) => show(out, inner)?,
            }
        }
        Ok(())
    })
}

fn answer_json(out: &Out, answer: &TxnAnswer) -> Value {
    let op = |op: &OpAnswer| match op {
        OpAnswer::Put(written) => {
            json!({"put": {"prev_kv": written.prev_kv.as_ref().map(|kv| out.kv_json(kv))}})
        }
        OpAnswer::Delete(deleted) => {
            let kvs: Vec<_> = deleted.prev_kvs.iter().map(|kv| out.kv_json(kv)).collect();
            json!({"delete": {"deleted": deleted.count, "prev_kvs": kvs}})
        }
        OpAnswer::Range(found) => {
            let kvs: Vec<_> = found.kvs.iter().map(|kv| out.kv_json(kv)).collect();
            json!({"get": {"count": found.count, "more": found.more, "kvs": kvs}})
        }
        OpAnswer::Txn(inner) => json!({"txn": answer_json(out, inner)}),
    };
    let answers: Vec<_> = answer.answers.iter().map(op).collect();
    json!({"revision": answer.revision, "succeeded": answer.succeeded, "answers": answers})
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn sections_end_with_empty_lines_and_may_be_missing() {
        let text = "mod(\"a\") > \"0\"\n\nput a 1\nget a\n\nget a\n";
        let lines = read_sections(text.as_bytes(), false).unwrap();
        assert_eq!(lines.compares, ["mod(\"a\") > \"0\""]);
        assert_eq!(lines.success, ["put a 1", "get a"]);
        assert_eq!(lines.failure, ["get a"]);
        let lines = read_sections(&b"\nput a 1"[..], false).unwrap();
        assert_eq!((lines.compares.len(), lines.success.len(), lines.failure.len()), (0, 1, 0));
    }

    #[test]
    fn requests_support_the_flags_of_kv() {
        for good in [
            "put a 1",
            "put \"a b\" 'c d' --lease 7b --prev-kv",
            "get a --prefix --keys-only --rev 3",
            "get a b",
            "del a --from-key",
            "delete a",
        ] {
            assert!(parse_request(good).is_ok(), "{good}");
        }
        for bad in ["", "put a", "post a 1", "get", "get a --nonsense", "put 'a 1"] {
            assert_eq!(parse_request(bad).unwrap_err().code(), 2, "{bad}");
        }
    }
}
