//! `meridian export`: writes the configuration of a tenant to a directory, and keeps the
//! [edits](super::local_edits) that the directory has not applied.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::binding::rows::{SchemaRef, URN, parse_urn};
use meridian_domain::text::counted;
use serde_json::json;

use super::checkout::Checkout;
use super::comparison::{Comparison, Scope};
use super::digest::Digest;
use super::export_record::{ExportRecord, Fingerprint};
use super::kill_switches;
use super::local_edits::{self, Merged};
use super::outdated::{self, OutdatedFiles};
use super::state::ConfigObject;
use super::texts;
use super::tree::{Tree, WrittenFiles};
use crate::failure::Failure;
use crate::out::{Out, plain};

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// The directory; created if it does not exist
    directory: PathBuf,
    /// The --owner with which the directory is applied; default: files. With this option, the documents of other owners are left out
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Also replace or remove files that were edited since the last export or apply
    #[arg(long)]
    overwrite: bool,
}

impl Export {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let (folder, files) = (&self.directory, self.existing_files()?);
        let owner = self.owner.as_deref().unwrap_or("files");
        let mut comparison =
            Comparison::fetch(client, folder, &files, owner, Scope::Tenant).await?;
        let foreign = if self.owner.is_some() { comparison.leave_out_foreign() } else { 0 };
        let store = &comparison.current.tree;
        let stored = store.digests();

        let merged = local_edits::merge(&comparison, &stored, self.overwrite);
        if !merged.conflicts.is_empty() {
            return Err(Failure::general(format!(
                "nothing was written, because the store and {} have different edits of {}",
                folder.display(),
                merged.conflicts.join("; ")
            ))
            .hint("export to another directory to compare them; --overwrite discards all edits of the files"));
        }

        // Its old values would be kept as edits.
        if !merged.edited.is_empty()
            && let Some(commit) =
                Checkout::of(folder, &comparison.recorded).and_then(|it| it.missing)
            && !comparison.settled.contains(&commit)
        {
            return Err(Failure::general(format!(
                "nothing was written, because this checkout lacks the commit {commit}, which was applied last"
            ))
            .hint("pull and merge it first; --overwrite discards all edits of the files"));
        }

        texts::restore(folder, store, &comparison.recorded)?;
        let written = merged.tree.write(folder)?;
        let is_own = |stop: &&api::FlagStop| foreign == 0 || store.has_flags_of(stop);
        kill_switches::write(folder, store.stops.iter().filter(is_own))?;
        let outdated = outdated::remove(client, store, &files, &merged.edited).await?;
        record(&comparison, &stored, &merged, &written).write(folder)?;

        if foreign > 0 {
            note!("meridian: left out {} of other owners", counted(foreign, "object"));
        }
        for version in later_schema_versions(store) {
            note!(
                "meridian: the files name the schema version {version}, but an empty tenant gets only the latest text, as version 1; change the number before you validate them or apply them there"
            );
        }
        // Members of 0.4.0 list their kill switches without what a copy needs.
        for stop in store.stops.iter().filter(|stop| stop.change.is_empty()) {
            let api::ConfigLayer { application, place, .. } =
                stop.layer.clone().unwrap_or_default();
            let application = if application.is_empty() { "*" } else { &application };
            note!(
                "meridian: no file contains the kill switch of {application}/{} at {place}; in another tenant, repeat it with `meridian flag off`",
                plain(&stop.flag)
            );
        }
        self.report(out, &merged, &written, &outdated)?;
        Ok(ExitCode::SUCCESS)
    }

    fn existing_files(&self) -> Result<Tree, Failure> {
        let folder = &self.directory;
        if !folder.exists() {
            return Ok(Tree::default());
        }

        // A file that cannot be parsed is probably being edited.
        Tree::read_among_other_files(folder).or_else(|failure| {
            if !self.overwrite {
                return Err(failure.add_hint(
                    "nothing was written; correct the file, or discard all edits with --overwrite",
                ));
            }
            note!(
                "meridian: outdated files stay, because the directory cannot be read: {}",
                failure.message()
            );
            Ok(Tree::default())
        })
    }

    fn report(
        &self,
        out: &mut Out,
        merged: &Merged,
        files: &WrittenFiles,
        outdated: &OutdatedFiles,
    ) -> Result<(), Failure> {
        let secrets = merged.tree.secrets();
        let json = json!({
            "files": files.count,
            "removed": outdated.removed,
            "only_here": outdated.kept,
            "updated": files.updated,
            "edited": merged.edited.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "secrets": secrets,
        });

        out.show(&json, |out| {
            out.line(format!("{} in {}", counted(files.count, "file"), self.directory.display()))?;
            for file in &files.updated {
                out.line(format!("updated {file}"))?;
            }
            for object in &merged.possibly_reverted {
                out.line(format!("{object} had the values from before the last apply; if that was a revert, repeat it and apply"))?;
            }
            for object in &merged.edited {
                let more = if merged.other_comments.contains(object) { "; the store has other comments" } else { "" };
                out.line(format!("kept the edits of {object}, which are not applied{more}"))?;
            }
            for file in &outdated.removed {
                out.line(format!("removed {file}: it was deleted in the cluster"))?;
            }
            for file in &outdated.kept {
                out.line(format!(
                    "kept {file}: it was deleted in the cluster, but edited here; `meridian plan` shows what applying it does"
                ))?;
            }
            for file in &files.without_comments {
                out.line(format!("replaced {file}, which had comments"))?;
            }
            if !secrets.is_empty() {
                out.line(format!(
                    "the files refer to secrets, which are not exported: {}; another cluster needs them first (`meridian secret put`)",
                    secrets.join(", ")
                ))?;
            }
            Ok(())
        })
    }
}

/// The record of an export. It has the state of the store, so that kept edits remain edits.
fn record(
    comparison: &Comparison<'_>,
    stored: &BTreeMap<ConfigObject, Digest>,
    merged: &Merged,
    written: &WrittenFiles,
) -> ExportRecord {
    let Comparison { current, recorded, .. } = comparison;
    let is_applied = |(object, stored)| {
        recorded.of(object).is_some_and(|(digest, _)| digest.has_values_of(stored))
    };
    let last = current.stamps.values().max_by_key(|stamp| stamp.revision);
    let last = last.filter(|_| current.keeps_files && !stored.iter().all(is_applied));

    let objects = stored.iter().map(|(object, digest)| {
        let file = match object {
            ConfigObject::Document(key) if !merged.edited.contains(object) => {
                written.layers.get(key)
            }
            _ => current.tree.original(object),
        };
        (object.to_string(), Fingerprint::of(file, digest))
    });
    ExportRecord {
        last_change: last.map(|stamp| (stamp.revision, stamp.change.clone())),
        objects: objects.collect(),
    }
}

/// The versions of schemas that a tree names and an empty tenant would lack, such as `limits/3`.
fn later_schema_versions(tree: &Tree) -> BTreeSet<String> {
    let bound = tree.bindings.values().filter_map(|name| match SchemaRef::parse(name) {
        Ok(SchemaRef::Tenant(name, Some(version))) => Some((name, version)),
        _ => None,
    });
    let referrers = tree.schemas.values().filter(|text| text.contains(URN));
    let used = referrers.flat_map(|text| text.split(['"', '#'])).filter_map(parse_urn);
    let later = bound.chain(used).filter(|(_, version)| *version > 1);
    later.map(|(name, version)| format!("{name}/{version}")).collect()
}
