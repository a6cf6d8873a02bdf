//! Writes of the KV engine: converts requests to writes of objects, which pass the guard like every change.

use http::{Method, StatusCode};
use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::object::PlainKey;
use meridian_domain::change::guard::is_not_needed;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::secret::SecretName;
use meridian_domain::secret::object::ObjectVersion;
use meridian_domain::secret::object::inheritance::ReadInheritance;
use meridian_domain::secret::object::write::{MetadataEdit, ObjectOperation, ObjectWrite};
use meridian_member::authn::unix_ms;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::status::problem::Problem;
use serde_json::Value as Json;
use zeroize::Zeroizing;

use super::answer::{Answer, malformed};
use super::engine::version_json;
use super::inheritance::listed;
use super::{Fields, Target, Vault, number, seconds};

impl Vault {
    /// Answers a write. `kind` is the part of its path after the mount.
    pub(super) async fn write(
        &self,
        ctx: &RequestContext,
        target: Target,
        method: &Method,
        kind: &str,
        fields: Fields,
    ) -> Result<Answer, Problem> {
        let (operation, data) = match (kind, method.as_str()) {
            ("data", "DELETE") => (ObjectOperation::Delete, Fields::new()),
            ("data", "PATCH") => self.patch(ctx, &target, fields).await?,
            ("data", _) => (ObjectOperation::Put { cas: cas(&fields)? }, data(fields)?),
            ("metadata", "DELETE") => (ObjectOperation::Forget, Fields::new()),
            ("metadata", method) => {
                let edit = metadata_edit(&fields, method == "PATCH")?;
                (ObjectOperation::Configure(edit), Fields::new())
            }
            ("undelete", "POST" | "PUT") => {
                (ObjectOperation::Undelete { versions: versions(&fields)? }, Fields::new())
            }
            ("delete" | "destroy", _) => {
                return Err(malformed(
                    "single versions cannot be deleted or destroyed here: delete MOUNT/data/PATH, or use `meridian secret`",
                ));
            }
            _ => return Err(malformed("the engine has version 2: write MOUNT/data/PATH")),
        };

        let has_version =
            matches!(operation, ObjectOperation::Put { .. } | ObjectOperation::Patch { .. });
        let (path, environment) = (target.path.as_str().into(), target.environment.clone());
        let write = ObjectWrite { path, environment, operation, values: vec![] };
        let inheritance = ReadInheritance(write.clone());
        let is_of_metadata = matches!(write.operation, ObjectOperation::Configure(_));
        let plain: Vec<PlainKey> = data.into_iter().map(plain_key).collect();
        let written: Vec<&str> = plain.iter().map(|one| one.key.as_str()).collect();
        let mut warnings = Vec::from_iter(self.warning_before(ctx, &inheritance, &written).await?);
        warnings.extend(about_renamed(&target.path, &written));

        let (number, record) = match Secrets::new(&self.pipeline)
            .write_object(ctx, write, &plain)
            .await
        {
            // Terraform repeats the metadata with every update.
            Err(RequestError::Rejection(why)) if is_not_needed(&why) => return Ok(Answer::empty()),
            Err(RequestError::Rejection(why))
                if matches!(
                    why.feature(),
                    Some(ConfigRejection::Exists { what: "change", .. })
                ) =>
            {
                return Err(malformed(
                    "a change with this name was already applied: send a new name in meridian-propose",
                ));
            }
            result => result?,
        };
        if let Some(name) = &ctx.propose {
            warnings.insert(
                0,
                format!("nothing has changed yet: the change {name} waits for approvals"),
            );
            // `vault kv put` prints the data, but no warnings.
            let waiting = Answer::data(&serde_json::json!({"waiting_change": name}));
            return Ok(waiting.with_warnings(&warnings).with_status(StatusCode::ACCEPTED));
        }

        if is_of_metadata {
            return Ok(Answer::empty());
        }
        warnings.extend(self.warnings_after(ctx, &inheritance, &written).await);
        if !has_version {
            // As in Vault, only a deletion with warnings has a body.
            let answer =
                if warnings.is_empty() { Answer::empty() } else { Answer::data(&Json::Null) };
            return Ok(answer.with_warnings(&warnings));
        }
        let created_ms = record.versions.last().map_or_else(unix_ms, |newest| newest.created_ms);
        let version = ObjectVersion { number, created_ms, ..ObjectVersion::default() };
        Ok(Answer::data(&version_json(&version, Some(&record))).with_warnings(&warnings))
    }

    /// Converts a merge patch (RFC 7396) to the keys that it sets and removes.
    async fn patch(
        &self,
        ctx: &RequestContext,
        target: &Target,
        fields: Fields,
    ) -> Result<(ObjectOperation, Fields), Problem> {
        let mut cas = cas(&fields)?;
        let patch = data(fields)?;
        let mut present = Fields::new();
        if patch.values().any(Json::is_object) {
            // A value that is an object is merged with the present one, which must not change meanwhile.
            let (object, values) = self.object_with_values(ctx, target, 0).await?;
            present = values;
            if object.record.is_none_or(|record| !record.is_cas_required) {
                cas = cas.or(Some(object.version));
            }
        }
        let (mut removed, mut set) = (vec![], Fields::new());
        for (key, value) in patch {
            if value.is_null() {
                removed.push(key.into());
            } else {
                let value = merged(present.remove(&key).unwrap_or_default(), value);
                set.insert(key, value);
            }
        }
        Ok((ObjectOperation::Patch { cas, removed }, set))
    }
}

/// The warning about keys whose secrets have other names.
fn about_renamed(path: &str, keys: &[&str]) -> Option<String> {
    let renamed = keys.iter().filter_map(|key| {
        let part = SecretName::part_for_key(path, key);
        (*part != **key).then(|| format!("{key:?} is {path}/{part}").into())
    });
    Some(format!("outside this API, {}", listed(&renamed.collect::<Vec<_>>())?))
}

/// The numbers of versions in a body, which `vault` sends as texts.
fn versions(fields: &Fields) -> Result<Vec<u64>, Problem> {
    let number = |value: &Json| value.as_u64().or_else(|| value.as_str()?.parse().ok());
    let list = fields.get("versions").and_then(Json::as_array).filter(|list| !list.is_empty());
    let numbers = list.and_then(|list| list.iter().map(number).collect());
    numbers.ok_or_else(|| malformed("the body needs a list of numbers `versions`"))
}

/// Applies a merge patch. The parser has limited its depth.
fn merged(present: Json, patch: Json) -> Json {
    let Json::Object(patch) = patch else {
        return patch;
    };
    let mut members = match present {
        Json::Object(members) => members,
        _ => Fields::new(),
    };
    for (name, value) in patch {
        let old = members.remove(&name).unwrap_or_default();
        if !value.is_null() {
            members.insert(name, merged(old, value));
        }
    }
    members.into()
}

fn plain_key((key, value): (String, Json)) -> PlainKey {
    match value {
        Json::String(text) => PlainKey { key, value: Zeroizing::new(text), is_json: false },
        other => PlainKey { key, value: Zeroizing::new(other.to_string()), is_json: true },
    }
}

fn data(mut fields: Fields) -> Result<Fields, Problem> {
    match fields.remove("data") {
        Some(Json::Object(data)) => Ok(data),
        _ => Err(malformed("no data provided: the body needs an object `data`")),
    }
}

/// Like Vault, this ignores a `cas` beside `options`, which Terraform sends with every write.
fn cas(fields: &Fields) -> Result<Option<u64>, Problem> {
    match fields.get("options") {
        Some(Json::Object(options)) => number(options, "cas"),
        None | Some(Json::Null) => Ok(None),
        Some(_) => Err(malformed("options is not an object")),
    }
}

fn metadata_edit(fields: &Fields, merges: bool) -> Result<MetadataEdit, Problem> {
    if seconds(fields, "delete_version_after")? > 0 {
        return Err(malformed(
            "versions are not deleted after a time: leave out delete_version_after",
        ));
    }
    let versions_max = number(fields, "max_versions")?;
    let mut edit = MetadataEdit {
        versions_max: versions_max.map(|count| u32::try_from(count).unwrap_or(u32::MAX)),
        is_cas_required: match fields.get("cas_required") {
            None | Some(Json::Null) => None,
            Some(value) => {
                let found = value.as_bool().or_else(|| value.as_str()?.parse().ok());
                Some(found.ok_or_else(|| malformed("cas_required is neither true nor false"))?)
            }
        },
        ..MetadataEdit::default()
    };
    let custom = match fields.get("custom_metadata") {
        None | Some(Json::Null) => return Ok(edit),
        Some(Json::Object(custom)) => custom,
        Some(_) => return Err(malformed("custom_metadata is not an object")),
    };
    edit.replaces_custom = !merges;
    for (name, value) in custom {
        let text = match value {
            Json::Null => None,
            Json::String(text) => Some(text.as_str().into()),
            other => Some(other.to_string().into()),
        };
        edit.custom.insert(name.as_str().into(), text);
    }
    Ok(edit)
}
