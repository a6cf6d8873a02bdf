//! Compares the state that an import wants with the store, as `apply` compares a directory.
//!
//! The cluster remembers what each kind of import wrote last. So a value that was edited since
//! stays, and is a conflict only if the source has changed it, too. An import removes no layer.

use std::collections::BTreeSet;

use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::config::format::json;
use meridian_domain::config::source::Source;

use crate::config::{
    ChangeMode, ChangeOptions, Sources, layer_file, parse_document, pending, plan, set_content,
    set_json_content, submit_files,
};
use crate::failure::Failure;
use crate::files::applied::Owner;
use crate::files::base::{self, Recorded};
use crate::files::compare::ClusterState;
use crate::files::comparison::Comparison;
use crate::files::export_record::ExportRecord;
use crate::files::reconcile::{Outcome, report_kept};
use crate::files::state::ConfigObject;
use crate::files::tree::{Tree, layer_key};
use crate::out::Out;

/// What the import would do. Fails if it conflicts with edits of the store.
pub(super) async fn outcome(
    client: &Client,
    wanted: &Tree,
    mut current: ClusterState,
    owner: &Owner,
    overwrite: bool,
) -> Result<Outcome, Failure> {
    // Other layers are no concern of an import.
    current.stamps.retain(|object, _| {
        matches!(object, ConfigObject::Document(key) if wanted.documents.contains_key(key))
    });
    let recorded = Recorded::fetch(client, &owner.name).await?;

    // Imports of earlier versions have stored only the values.
    for key in wanted.originals.keys().filter(|_| current.keeps_files) {
        let object = ConfigObject::Document(key.clone());
        let stamp = current.stamps.get(&object);
        if !current.tree.originals.contains_key(key)
            && recorded.of(&object).is_none()
            && stamp.is_some_and(|it| current.is_written_by(&owner.prefix, it))
        {
            current.tree.documents.remove(key);
        }
    }

    let (prefix, exported) = (owner.prefix.clone(), ExportRecord::default());
    let bases = base::find(client, &exported, &prefix, &current, &recorded).await;
    let comparison = Comparison {
        files: wanted,
        current,
        recorded,
        exported,
        bases,
        prefix,
        settled: BTreeSet::new(),
    };
    let found = comparison.outcome(client, false, overwrite).await?;
    if !found.difference.conflicts.is_empty() {
        return Err(conflict(&found.difference.conflicts));
    }
    report_kept(&found.kept);
    Ok(found)
}

pub(super) fn conflict(conflicts: &[String]) -> Failure {
    Failure::general(format!(
        "nothing was imported, because the target has different content that was changed in another way: {}",
        conflicts.join("; ")
    ))
    .hint("--overwrite replaces it")
}

/// An import into one layer.
pub(crate) struct LayerImport<'i> {
    /// The edit that would replace the layer.
    pub(crate) edit: api::Edit,
    pub(crate) overwrite: bool,
    pub(crate) options: &'i ChangeOptions,
    pub(crate) sources: &'i Sources,
}

impl LayerImport<'_> {
    pub(crate) async fn submit(self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let owner = Owner::import("layer");
        let (found, revision) = match self.compare(client, &owner).await {
            Ok(found) => found,
            // A role can write a layer without reading it.
            Err(failure) if failure.kind() == Some(&Kind::Denied) => {
                note!(
                    "meridian: you may not read the layer or list its imports, so the import replaces all of it"
                );
                (self.replacement(), 0)
            }
            Err(failure) => return Err(failure),
        };

        let (mode, mut edits, mut digests) =
            (self.options.mode(), found.difference.edits, found.files);
        if let (Some(due_ms), Some(layer)) = (self.options.scheduled_ms(), self.layer())
            && pending::is_edited_before(client, layer, due_ms).await?
        {
            if edits.is_empty() {
                edits.push(self.present_content(client, &owner, layer, &mut digests).await?);
            }
            // Without a base, the content also restores what the earlier steps will change.
            for edit in &mut edits {
                if let api::Edit::SetContent(set) | api::Edit::SetFlatContent(set) = edit {
                    set.base = None;
                }
            }
        }
        if edits.is_empty() {
            if let Some(api::ConfigLayer { application, document, .. }) = self.layer() {
                pending::report(client, |item| {
                    pending::is_of_document(item, application, document)
                })
                .await;
            }
            match mode {
                ChangeMode::DryRun => return plan(out, &api::PlanChangeResponse::default()),
                ChangeMode::Commit => owner.record(client, &digests).await,
                ChangeMode::Propose => {}
            }
            let shown =
                serde_json::json!({"id": "", "revision": revision, "edits": 0, "unchanged": true});
            return out.done(&shown, format!("nothing changed, revision {revision}"));
        }
        let name = self.options.proposal_name().map_or_else(|| owner.generated_name(), Into::into);
        let change = owner.change(self.options, &name, edits, &digests);
        submit_files(client, out, mode, change, "", self.sources).await
    }

    /// The edit that returns a layer to its present content. Its digest must return, too, so it is
    /// added to `digests`.
    async fn present_content(
        &self,
        client: &Client,
        owner: &Owner,
        layer: &api::ConfigLayer,
        digests: &mut Vec<api::AppliedFile>,
    ) -> Result<api::Edit, Failure> {
        if digests.is_empty() {
            let recorded = Recorded::fetch(client, &owner.name).await?;
            let object = ConfigObject::Document(layer_key(layer));
            let known = recorded.of(&object).zip(object.key());
            digests.extend(known.map(|((digest, _), key)| digest.of_object(key)));
        }

        // Unlike the file, the layer has the edits of colleagues, and references for its passwords.
        let content = layer_file::content(&layer_file::request(client, layer).await?)?;
        Ok(if let Some(file) = content.source {
            let format = format!(".{}", file.extension());
            set_content(layer.clone(), file.bytes().to_vec(), format, None)
        } else {
            let has_flat_names = matches!(self.edit, api::Edit::SetFlatContent(_));
            set_json_content(
                layer.clone(),
                json::write_in_order(&content.value),
                has_flat_names,
                None,
            )
        })
    }

    fn layer(&self) -> Option<&api::ConfigLayer> {
        match &self.edit {
            api::Edit::SetContent(set) | api::Edit::SetFlatContent(set) => set.layer.as_ref(),
            _ => None,
        }
    }

    /// The outcome without a comparison.
    fn replacement(&self) -> Outcome {
        let mut found = Outcome::default();
        found.difference.edits.push(self.edit.clone());
        found
    }

    /// What the import would do, and the present revision of the layer.
    async fn compare(&self, client: &Client, owner: &Owner) -> Result<(Outcome, i64), Failure> {
        let (api::Edit::SetContent(set) | api::Edit::SetFlatContent(set)) = &self.edit else {
            return Ok((self.replacement(), 0));
        };
        let layer = set.layer.clone().unwrap_or_default();
        let (key, mut wanted) = (layer_key(&layer), Tree::default());
        let values = parse_document(&set.body, &set.format)?;
        let file = Source::new(&set.format, set.body.clone())
            .filter(|_| !Source::is_only_values(&set.format, &set.body));
        if matches!(self.edit, api::Edit::SetFlatContent(_))
            || file.as_ref().is_some_and(|file| file.format().has_flat_names())
        {
            wanted.flat_names.insert(key.clone());
        }
        wanted.documents.insert(key.clone(), json::write_in_order(&values));
        wanted.originals.extend(file.map(|file| (key.clone(), file)));

        // Only this layer is read, so the import needs no permission for the rest of the tenant.
        let recorded = Recorded::fetch(client, &owner.name).await?;
        let keeps_files = recorded.is_supported;
        let mut current = ClusterState { keeps_files, ..ClusterState::default() };

        // The command names the layer, so it replaces what no import has written.
        let is_first = recorded.of(&ConfigObject::Document(key.clone())).is_none();
        match layer_file::request(client, &layer).await {
            Ok(found) => {
                // The application and the environment of a stored layer exist.
                current.tree.applications.entry(layer.application.clone()).or_default();
                if let Some(name) = layer.place.strip_prefix("environment/") {
                    current.tree.environments.entry(name.to_owned()).or_default();
                }

                let content = layer_file::content(&found)?;
                let stamp = found.stamp.unwrap_or_default();
                let stamp = api::ConfigStamp { revision: found.revision, ..stamp };
                current.insert_stamp(ConfigObject::Document(key.clone()), Some(stamp));
                current.tree.originals.extend(content.source.map(|file| (key.clone(), file)));
                current.tree.documents.insert(key, json::write_in_order(&content.value));
            }
            Err(error) if *error.kind() == Kind::NotFound => {}
            Err(error) => return Err(error.into()),
        }

        let revision = current.stamps.values().next().map_or(0, |stamp| stamp.revision);
        Ok((outcome(client, &wanted, current, owner, self.overwrite || is_first).await?, revision))
    }
}
