//! `meridian audit verify`: verifies an exported file, or the trail of a cluster.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::audit::verify::{InvalidExport, Trust, Verified, file, signature_is_valid};
use meridian_client::audit::{Checkpoint, Search, TrailState, VerifierKey};
use meridian_domain::audit::checkpoint::Signature;
use meridian_domain::audit::continuation::Continuation;
use meridian_domain::audit::record::AuditAction;
use meridian_domain::audit::verifier_key::signers;
use meridian_domain::hex::hex;
use serde_json::json;

use super::{TrailOptions, export, show};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;

/// Size of the read buffer, in bytes.
const BUFFER: usize = 1 << 20;

/// The header of results.
const HEADER: [&str; 2] = ["VERIFIED", ""];

/// The next step for signatures of keys that are not trusted.
const NEW_KEYS: &str = "each new or restored member has its own key: if the signer is one of yours, \
                        add the output of `meridian audit checkpoint --keys` to the trusted keys";

#[derive(Debug, Args)]
pub(super) struct Verify {
    /// The exported file, or a compliance report with its signature in FILE.sig; without it, the trail of the cluster is verified
    file: Option<PathBuf>,
    /// File with one or more checkpoints that were kept outside the cluster; can be repeated
    #[arg(long = "checkpoint", value_name = "FILE")]
    checkpoints: Vec<PathBuf>,
    /// Trusted key as name+id+base64, or a file with one per line; can be repeated. Without this option, the keys in
    /// the file or of the cluster are used, which proves less
    #[arg(long = "signed-by", value_name = "KEY|FILE")]
    keys: Vec<String>,
    #[command(flatten)]
    tree: TrailOptions,
}

/// A checkpoint with its signatures.
type Note = (Checkpoint, Vec<Signature>);

/// How far the checkpoints of a cluster are signed.
#[derive(Default)]
struct Signed {
    /// The size of the newest checkpoint that is signed with a known key.
    size: Option<u64>,
    /// As [`Verified::untrusted_signers`].
    untrusted_signers: Vec<String>,
}

impl Verify {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let keys = keys(&self.keys)?;
        let mut held = vec![];
        for path in &self.checkpoints {
            held.extend(notes(path)?);
        }
        for note in &held {
            let (_, is_invalid) = signers(note, &keys, &signature_is_valid);
            if is_invalid {
                let size = note.0.size;
                return Err(Failure::general(format!(
                    "the external checkpoint of size {size} has an invalid signature"
                )));
            }
        }
        match &self.file {
            Some(path) if signature_of(path).exists() => report_file(out, path, &keys),
            Some(path) => offline(out, path, keys, held),
            None => self.live(global, out, keys, held).await,
        }
    }

    /// Makes the cluster prove that its trail begins with the external checkpoints and with its own.
    async fn live(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
        trusted: Vec<VerifierKey>,
        held: Vec<Note>,
    ) -> Result<ExitCode, Failure> {
        let client = global.client()?;
        let trail = client.audit_checkpoints(0, self.tree.cluster).await?;
        let own_keys = trusted.is_empty();
        let known = trusted_keys(trusted, &trail.keys);
        let mut notes = vec![];
        for text in &trail.checkpoints {
            let note = Checkpoint::parse(text);
            notes.push(
                note.ok_or_else(|| Failure::general("the cluster returned an invalid checkpoint"))?,
            );
        }
        let signed = signed_up_to(&notes, &known, &trail.origin)?;
        let progress_bar =
            export::progress_bar("proving", "{msg} {wide_bar} {pos} of {len} checkpoints");
        progress_bar.set_length((held.len() + notes.len()) as u64);
        let mut continues = vec![];
        for (checkpoint, _) in &held {
            let proof = self.prove_beginning(&client, &trail, checkpoint, "external checkpoint");
            match proof.await {
                proven if checkpoint.origin == trail.origin => proven?,
                proven => {
                    // The record follows the last signed one of the earlier trail.
                    let from = if proven.is_ok() { checkpoint.size } else { 0 };
                    let earlier = self.find_continuation(&client, checkpoint, from).await?;
                    // Until the leader has written that record, the cluster still has the earlier trail's checkpoint.
                    let own = notes.iter().filter(|(it, _)| it.origin == checkpoint.origin);
                    let kept = earlier.as_ref().map(|(_, kept)| kept.size);
                    match (proven, kept.or_else(|| own.map(|(it, _)| it.size).max())) {
                        (Ok(()), _) => {}
                        (Err(_), None) => return Err(other_trail(checkpoint, &trail)),
                        (Err(_), Some(kept)) if kept < checkpoint.size => {
                            return Err(lost_by_restore(checkpoint, kept));
                        }
                        (Err(failure), Some(_)) => return Err(failure),
                    }
                    let continued = (checkpoint.origin.clone(), earlier.map(|(index, _)| index));
                    if continues.iter().all(|(origin, _)| *origin != continued.0) {
                        continues.push(continued);
                    }
                }
            }
            progress_bar.inc(1);
        }
        for (checkpoint, _) in &notes {
            self.prove_beginning(&client, &trail, checkpoint, "cluster's checkpoint").await?;
            progress_bar.inc(1);
        }
        progress_bar.finish_and_clear();

        if !own_keys && signed.size.is_none() && held.iter().all(|(it, _)| it.size < trail.size) {
            return Err(unsigned("the trail").hint("verify it again after the next checkpoint"));
        }
        report_trail(out, &trail, &signed, held.len(), notes.len(), own_keys, &continues)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Finds the record that says that this trail continues the one of a checkpoint. A restored cluster has a new name.
    async fn find_continuation(
        &self,
        client: &Client,
        checkpoint: &Checkpoint,
        cursor: u64,
    ) -> Result<Option<(u64, Continuation)>, Failure> {
        let action = AuditAction::Audit.name().to_owned();
        let cluster = self.tree.cluster;
        let mut search =
            Search { cursor, deed: action, limit: 1_000, cluster, ..Search::default() };
        loop {
            let page = client.audit_search(&search).await?;
            let found = page.entries.iter().find_map(|entry| {
                let earlier = Continuation::of(&entry.record)?;
                (earlier.origin == checkpoint.origin).then_some((entry.index, earlier))
            });
            if found.is_some() || page.done {
                return Ok(found);
            }
            search.cursor = page.cursor;
        }
    }

    /// Makes the cluster prove that its trail begins with the records of a checkpoint.
    async fn prove_beginning(
        &self,
        client: &Client,
        trail: &TrailState,
        checkpoint: &Checkpoint,
        description: &str,
    ) -> Result<(), Failure> {
        let size = checkpoint.size;
        if size > trail.size {
            return Err(Failure::general(format!(
                "the {description} covers {size} records, but the trail has {}: records {} to {} were removed",
                trail.size,
                trail.size,
                size - 1
            )));
        }
        let proof = client.audit_grown(size, trail.size, self.tree.cluster).await?;
        if proof.root != trail.root || !proof.check(&checkpoint.root) {
            return Err(Failure::general(format!(
                "the trail does not begin with the {description} of size {size}: earlier records were rewritten"
            ))
            .hint(
                "keep the data directories of all members, and compare an export with an earlier one",
            ));
        }
        Ok(())
    }
}

fn other_trail(checkpoint: &Checkpoint, trail: &TrailState) -> Failure {
    let (found, expected) = (&checkpoint.origin, &trail.origin);
    let text = format!(
        "the external checkpoint belongs to {found:?}, but the cluster's trail is {expected:?}, and does not continue it"
    );
    Failure::general(text).hint("use the checkpoint of this tenant, or its --endpoints")
}

fn lost_by_restore(checkpoint: &Checkpoint, kept: u64) -> Failure {
    let size = checkpoint.size;
    let text = format!(
        "the external checkpoint covers {size} records, but the cluster was restored to a state with {kept} signed ones: \
         later records are lost"
    );
    Failure::general(text).hint(
        "verify with a checkpoint from before the restored point\nthe lost records remain only in sinks, exports and the backups",
    )
}

/// The keys for signatures: the trusted ones, otherwise those that the cluster returned.
pub(super) fn trusted_keys(trusted: Vec<VerifierKey>, returned: &[String]) -> Vec<VerifierKey> {
    if trusted.is_empty() {
        let keys = returned.iter();
        keys.filter_map(|key| VerifierKey::parse(key)).collect()
    } else {
        trusted
    }
}

/// Checks the signatures of the checkpoints of a cluster.
///
/// A restored cluster has its first own checkpoint some seconds after its start. Until then, there are only those of the earlier
/// cluster, whose keys it does not name.
fn signed_up_to(notes: &[Note], known: &[VerifierKey], origin: &str) -> Result<Signed, Failure> {
    let mut signed = Signed::default();
    for note in notes {
        let size = note.0.size;
        let (signing_keys, is_invalid) = signers(note, known, &signature_is_valid);
        if is_invalid {
            return Err(Failure::general(format!(
                "the cluster's checkpoint of size {size} has an invalid signature"
            )));
        }
        if !signing_keys.is_empty() {
            signed = Signed { size: Some(size), untrusted_signers: vec![] };
        } else if note.0.origin == origin {
            signed.untrusted_signers = note.1.iter().map(|line| line.name.clone()).collect();
        }
    }
    if signed.size.is_none() && notes.iter().any(|(checkpoint, _)| checkpoint.origin == *origin) {
        return Err(Failure::general(
            "none of the cluster's checkpoints is signed with a trusted key",
        )
        .hint(NEW_KEYS));
    }
    Ok(signed)
}

/// `external`, `own`: the numbers of external checkpoints and of those of the cluster.
fn report_trail(
    out: &mut Out,
    trail: &TrailState,
    signed: &Signed,
    external: usize,
    own: usize,
    own_keys: bool,
    continues: &[(String, Option<u64>)],
) -> Result<(), Failure> {
    let json = json!({
        "verified": true,
        "origin": trail.origin,
        "size": trail.size,
        "root": hex(trail.root),
        "signed": signed.size,
        "untrusted_signers": signed.untrusted_signers,
        "checkpoints": own,
        "outside": external,
        "keys_of_its_own": own_keys,
        "continues": continues.iter().map(|(origin, record)| json!({"origin": origin, "record": record})).collect::<Vec<_>>(),
    });
    out.show(&json, |out| {
        let begins_with = format!("{external} external checkpoints, {own} of the cluster");
        let mut rows = vec![
            ("trail", trail.origin.clone()),
            ("records", trail.size.to_string()),
            ("root", hex(trail.root)),
            ("signed up to", signed_size(signed.size)),
            ("begins with", begins_with),
            ("keys", key_origin(own_keys).into()),
        ];
        for (origin, record) in continues {
            let text = match record {
                Some(record) => format!("{origin}, according to record {record}"),
                None => format!("{origin}; the record about it follows with the next checkpoint"),
            };
            rows.push(("continues", text));
        }
        out.properties(HEADER, rows)?;

        let uncovered = trail.size.saturating_sub(signed.size.unwrap_or(0));
        if uncovered > 0 && !signed.untrusted_signers.is_empty() {
            note_untrusted(uncovered, &signed.untrusted_signers);
        }
        Ok(())
    })
}

fn unsigned(what: &str) -> Failure {
    Failure::general(format!("{what} has no checkpoint that a key of --signed-by has signed"))
}

fn note_untrusted(records: u64, signers: &[String]) {
    note!(
        "Note: the last {records} records have no trusted signature. The newest checkpoint names \
         the key {:?}, which is not among the trusted keys\n  Next: {NEW_KEYS}",
        signers.join(", ")
    );
}

/// The file with the signature of a compliance report.
fn signature_of(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".sig");
    name.into()
}

/// Verifies a compliance report without sending anything.
fn report_file(out: &mut Out, path: &Path, keys: &[VerifierKey]) -> Result<ExitCode, Failure> {
    let read = |path: &Path| {
        let cannot = format!("cannot read {}", path.display());
        std::fs::read(path).map_err(|error| Failure::io(&cannot, &error))
    };
    let (report, signature) = (read(path)?, read(&signature_of(path))?);
    let shown = path.display().to_string();
    let signature = String::from_utf8_lossy(&signature);
    let text = meridian_client::compliance::verify(&report, &signature, keys)
        .map_err(|error| Failure::general(format!("{shown} is not valid: {error}")))?;
    // The first line is the origin, and the second one the hash of the report.
    let facts = text.lines().skip(2).filter_map(|line| line.split_once(": "));
    let json = json!({
        "verified": true,
        "file": shown,
        "signed": text,
        "keys_of_its_own": keys.is_empty(),
    });
    out.show(&json, |out| {
        let mut rows = vec![("report", shown)];
        rows.extend(facts.map(|(name, value)| (name, value.to_owned())));
        let origin = if keys.is_empty() {
            "from the signature itself; use --signed-by with keys that you kept outside the cluster"
        } else {
            "from --signed-by"
        };
        rows.push(("trusted keys", origin.into()));
        Ok(out.properties(HEADER, rows)?)
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Verifies a file without sending anything.
fn offline(
    out: &mut Out,
    path: &Path,
    keys: Vec<VerifierKey>,
    held: Vec<Note>,
) -> Result<ExitCode, Failure> {
    let shown_path = path.display().to_string();
    let opened = File::open(path)
        .map_err(|error| Failure::usage(format!("cannot read {shown_path}: {error}")))?;
    let bytes = opened.metadata().map_or(0, |found| found.len());
    let trust =
        Trust { keys, checkpoints: held.into_iter().map(|(checkpoint, _)| checkpoint).collect() };
    let progress_bar =
        export::progress_bar("verifying", "{msg} {wide_bar} {bytes} of {total_bytes}, {eta} left");
    progress_bar.set_length(bytes);
    let reader = BufReader::with_capacity(BUFFER, opened);
    let outcome = file(reader, &trust, &mut |_, at| progress_bar.set_position(at));
    progress_bar.finish_and_clear();
    let verified = outcome.map_err(|error| {
        let hint = match error {
            InvalidExport::Stranger { .. } if !trust.keys.is_empty() => NEW_KEYS,
            _ => "compare it with another copy; if the cluster still has these records, export them again",
        };
        Failure::general(format!("{shown_path} is not valid: {error}")).hint(hint)
    })?;

    // Anybody can compute the hashes of forged records, so given keys demand a signature.
    let is_held = verified.outside.contains(&verified.head.to);
    if !verified.keys_of_its_own && verified.signed.is_none() && !is_held {
        return Err(unsigned(&shown_path).hint("export it again, up to the next checkpoint"));
    }
    report(out, &shown_path, &verified)?;
    if let Some(size) = verified.unreached.first() {
        return Err(Failure::general(format!(
            "the external checkpoint of size {size} is outside the range of this file (records {} to {})",
            verified.head.from, verified.head.to
        ))
        .hint("export the records up to it, or verify the cluster: omit the file"));
    }
    Ok(ExitCode::SUCCESS)
}

fn report(out: &mut Out, path: &str, verified: &Verified) -> Result<(), Failure> {
    let head = &verified.head;
    let stamps = verified.stamps_ms;
    let json = json!({
        "verified": verified.unreached.is_empty(),
        "file": path,
        "origin": head.origin,
        "tenant": head.name,
        "from": head.from,
        "to": head.to,
        "records": verified.records,
        "pruned": verified.pruned,
        "root": hex(verified.root),
        "checkpoints": verified.checkpoints,
        "signed": verified.signed,
        "signers": verified.signers,
        "untrusted_signers": verified.untrusted_signers,
        "keys_of_its_own": verified.keys_of_its_own,
        "outside": verified.outside,
        "unreached": verified.unreached,
        "continues": verified.continues,
        "first": stamps.map(|(first, _)| show::time(first)),
        "last": stamps.map(|(_, last)| show::time(last)),
    });
    out.show(&json, |out| {
        let mut rows = vec![
            (
                "trail",
                format!(
                    "{} ({})",
                    head.origin,
                    if head.name.is_empty() { "the cluster" } else { &head.name }
                ),
            ),
            (
                "records",
                format!(
                    "{} to {}: {} verified, {} pruned (verified by hash)",
                    head.from, head.to, verified.records, verified.pruned
                ),
            ),
            ("root", hex(verified.root)),
            ("checkpoints", format!("{} valid", verified.checkpoints)),
            ("signed up to", signed_size(verified.signed)),
            ("by", verified.signers.join(", ")),
            ("keys", key_origin(verified.keys_of_its_own).into()),
        ];
        if let Some((first, last)) = stamps {
            rows.push(("time", format!("{} to {}", show::time(first), show::time(last))));
        }
        if !verified.outside.is_empty() {
            let sizes: Vec<String> = verified.outside.iter().map(u64::to_string).collect();
            rows.push(("external checkpoints", format!("valid at {}", sizes.join(", "))));
        }
        if !verified.continues.is_empty() {
            rows.push(("continues", verified.continues.join(", ")));
        }
        out.properties(HEADER, rows)?;
        let unsigned = head.to.saturating_sub(verified.signed.unwrap_or(head.from));
        if unsigned > 0 && !verified.untrusted_signers.is_empty() {
            note_untrusted(unsigned, &verified.untrusted_signers);
        } else if unsigned > 0 {
            note!("Note: the last {unsigned} records are not signed yet; export again after the next checkpoint");
        }
        Ok(())
    })
}

fn key_origin(own: bool) -> &'static str {
    if own {
        "from the trail itself; use --signed-by with keys that you kept outside the cluster"
    } else {
        "from --signed-by"
    }
}

fn signed_size(signed: Option<u64>) -> String {
    signed.map_or_else(|| "nothing".into(), |size| size.to_string())
}

/// Reads trusted keys, from texts or from files with one per line.
pub(crate) fn keys(texts: &[String]) -> Result<Vec<VerifierKey>, Failure> {
    let mut keys = vec![];
    for text in texts {
        if let Some(key) = VerifierKey::parse(text) {
            keys.push(key);
            continue;
        }
        let lines = std::fs::read_to_string(text).map_err(|error| {
            Failure::usage(format!("--signed-by {text:?} is neither a key nor a file: {error}"))
        })?;
        let known = keys.len();
        for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let key = VerifierKey::parse(line);
            keys.push(key.ok_or_else(|| {
                Failure::usage(format!("{text}: {line:?} is not a verifier key"))
            })?);
        }
        // Without keys, a verification would trust those of the cluster or of the file.
        if keys.len() == known {
            return Err(Failure::usage(format!("--signed-by {text:?}: the file contains no key"))
                .hint("save the keys again with `meridian audit checkpoint --keys > FILE`"));
        }
    }
    Ok(keys)
}

/// Reads the checkpoints of a file: consecutive notes, each of which ends with its signatures.
fn notes(path: &Path) -> Result<Vec<Note>, Failure> {
    let shown = path.display();
    let text = crate::terminal::input::read_to_string(path)
        .map_err(|error| Failure::usage(format!("cannot read {shown}: {error}")))?;
    let mut notes = vec![];
    let mut note = String::new();
    let mut signed = false;
    for line in text.lines() {
        let is_signature = line.starts_with('\u{2014}');
        if signed && !is_signature {
            notes.push(std::mem::take(&mut note));
            signed = false;
            if line.is_empty() {
                continue;
            }
        }
        signed |= is_signature;
        note.push_str(line);
        note.push('\n');
    }
    if !note.trim().is_empty() {
        notes.push(note);
    }
    let parsed: Option<Vec<Note>> = notes.iter().map(|note| Checkpoint::parse(note)).collect();
    parsed.filter(|parsed| !parsed.is_empty()).ok_or_else(|| {
        Failure::usage(format!("{shown} does not contain valid checkpoints"))
            .hint("create it with `meridian audit checkpoint > FILE`")
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_file_of_trusted_keys_contains_keys() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys");
        let file = path.display().to_string();
        let key = VerifierKey { name: "n".into(), public: [2; 32] }.to_string();
        for empty in ["", "\n", " \r\n\t\n"] {
            std::fs::write(&path, empty).unwrap();
            for given in [vec![file.clone()], vec![key.clone(), file.clone()]] {
                let error = keys(&given).unwrap_err().to_text(false);
                assert!(error.contains("contains no key"), "{error}");
            }
        }
        std::fs::write(&path, format!("\n{key}\n")).unwrap();
        assert_eq!(keys(std::slice::from_ref(&file)).unwrap().len(), 1);
        for wrong in [format!("{key}x\n"), "key".into()] {
            std::fs::write(&path, wrong).unwrap();
            assert!(keys(std::slice::from_ref(&file)).is_err());
        }
        assert!(keys(&[String::new()]).is_err());
        assert_eq!(keys(&[]).unwrap(), vec![]);
    }

    #[test]
    fn a_file_may_hold_several_checkpoints() {
        let note = |size| {
            let checkpoint = Checkpoint { origin: "o".into(), size, root: [1; 32] };
            let line = VerifierKey { name: "n".into(), public: [2; 32] }.line(&[3; 64]);
            checkpoint.note(&[line])
        };
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("checkpoints");
        std::fs::write(&path, format!("{}{}\n{}", note(1), note(2), note(3))).unwrap();
        let sizes: Vec<u64> = notes(&path).unwrap().iter().map(|note| note.0.size).collect();
        assert_eq!(sizes, [1, 2, 3]);
        std::fs::write(&path, "nothing of the kind").unwrap();
        assert!(notes(&path).is_err());
    }
}
