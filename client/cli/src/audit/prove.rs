//! `meridian audit prove`: proves that a record is in the signed tree.

use std::process::ExitCode;

use meridian_client::audit::verify::signature_is_valid;
use meridian_client::audit::{Checkpoint, Entry, VerifierKey};
use meridian_domain::audit::tree::Hash;
use meridian_domain::audit::verifier_key::signers;
use meridian_domain::text::counted;
use serde_json::json;

use super::{show, verify};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use meridian_domain::hex::hex;

/// Requests a proof and verifies it locally. Only the keys of the server are trusted, and only if `keys` is empty.
pub(super) async fn run(
    global: &GlobalOptions,
    out: &mut Out,
    index: u64,
    size: u64,
    keys: &[String],
    cluster: bool,
) -> Result<ExitCode, Failure> {
    let trusted = verify::keys(keys)?;
    let client = global.client()?;
    let proof = client.audit_prove(index, size, cluster).await?;
    let known = verify::trusted_keys(trusted, &proof.keys);
    // The proof is verified against the signed root, not against the root in the response.
    let (root, signed_by) = match &proof.checkpoint {
        Some(text) => signed_root(text, proof.size, &known)?,
        None => (proof.root, vec![]),
    };
    if !proof.check(&root) {
        return Err(Failure::general(format!(
            "record {index} is not proven: its path does not lead to the root of the tree with {} records",
            proof.size
        )));
    }
    let entry = proof.bytes.clone().and_then(|bytes| {
        let record = meridian_proto::record::audit::decode(&bytes).ok()?;
        Some(Entry { index, bytes, record })
    });
    let path: Vec<String> = proof.path.iter().map(hex).collect();
    let record = entry.as_ref().map(|entry| show::to_json(out, entry));
    let json = json!({
        "proven": true,
        "index": index,
        "size": proof.size,
        "leaf": hex(proof.leaf),
        "path": path,
        "root": hex(root),
        "checkpoint": proof.checkpoint,
        "signed_by": signed_by,
        "record": record,
        "record_hex": proof.bytes.as_deref().map(hex),
    });
    out.show(&json, |out| {
        let mut rows = vec![
            vec!["record".to_owned(), index.to_string()],
            vec!["tree".into(), counted(proof.size, "record")],
            vec!["leaf".into(), hex(proof.leaf)],
        ];
        for (step, hash) in proof.path.iter().enumerate() {
            rows.push(vec![format!("path {step}"), hex(hash)]);
        }
        rows.push(vec!["root".into(), hex(root)]);
        let signed = if signed_by.is_empty() {
            "not by a trusted key: the root is only from the server".into()
        } else {
            signed_by.join(", ")
        };
        rows.push(vec!["signed".into(), signed]);
        rows.push(match &entry {
            Some(entry) => vec!["content".into(), show::line(out, entry)],
            None => vec!["content".into(), "the body was pruned, or you may not read it".into()],
        });
        Ok(out.table(&["PROVEN", ""], rows)?)
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Verifies the signatures of a checkpoint. Returns its root, and the names of the known keys that have signed it.
fn signed_root(
    checkpoint: &str,
    size: u64,
    known: &[VerifierKey],
) -> Result<(Hash, Vec<String>), Failure> {
    let note = Checkpoint::parse(checkpoint)
        .ok_or_else(|| Failure::general("the server returned an invalid checkpoint"))?;
    let (signing_keys, is_invalid) = signers(&note, known, &signature_is_valid);
    if is_invalid || note.0.size != size {
        return Err(Failure::general(format!(
            "the checkpoint of size {} is not valid",
            note.0.size
        )));
    }
    let signed_by = signing_keys.into_iter().map(|key| key.name.clone());
    Ok((note.0.root, signed_by.collect()))
}
