//! Reads of the KV engine: the secrets below a path are the keys of one object.
//!
//! ```text
//!   shop/db/user, shop/db/password    -->  shop/db            {"user": .., "password": ..}    version: sum of both
//!   shop/key                          -->  shop/key           {"value": ..}                   its own versions
//!                                          shop               {"key": ..}
//! ```
//!
//! Clients take a missing secret as a reason to delete their copy. So status 404 is only for callers who would see the secret.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use meridian_documents::secrets::Secrets;
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::object::{
    ListObjects, ObjectKey, ObjectRecord, ObjectVersion, ReadObject, SecretObject, is_missing,
};
use meridian_domain::time::rfc3339_millis;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_member::status::{EtcdError, RequestError};
use serde_json::{Value as Json, json};

use super::answer::Answer;
use super::inheritance::about_inherited;
use super::{Fields, Target, Vault};

/// How often an object is read if its secrets keep changing.
const READS_MAX: usize = 8;

/// The version that was read. If it has no record, it began with the newest of its secrets.
fn read_version(object: &SecretObject) -> ObjectVersion {
    let created = object.keys.iter().map(|key| key.secret.version.created_unix_ms);
    let created_ms = created.max().unwrap_or_default();
    // After a deletion, an environment can still inherit keys.
    let recorded =
        object.recorded().filter(|one| one.deleted_ms.is_none() || object.keys.is_empty());
    recorded.cloned().unwrap_or_else(|| ObjectVersion {
        number: object.version,
        created_ms,
        ..ObjectVersion::default()
    })
}

/// All known versions of an object, oldest first.
fn versions(object: &SecretObject) -> Vec<ObjectVersion> {
    if object.is_whole {
        let all = object.keys.iter().flat_map(|key| key.versions.present());
        let all = all.map(|version| ObjectVersion {
            number: version.number.into(),
            created_ms: version.created_unix_ms,
            ..ObjectVersion::default()
        });
        return all.collect();
    }
    let recorded = object.record.iter().flat_map(|record| &record.versions);
    let mut all: Vec<_> = recorded.filter(|one| one.number != object.version).cloned().collect();
    all.extend((object.version > 0).then(|| read_version(object)));
    all
}

fn custom_metadata(record: Option<&ObjectRecord>) -> Json {
    json!(record.map(|record| &record.custom).filter(|custom| !custom.is_empty()))
}

/// What the answers to reads and writes say about a version.
pub(super) fn version_json(version: &ObjectVersion, record: Option<&ObjectRecord>) -> Json {
    json!({
        "created_time": rfc3339_millis(version.created_ms),
        "custom_metadata": custom_metadata(record),
        "deletion_time": version.deleted_ms.map(rfc3339_millis).unwrap_or_default(),
        "destroyed": false,
        "version": version.number,
    })
}

/// Data, with warnings about keys that are missing or inherited.
fn answer(data: &Json, object: &SecretObject, target: &Target) -> Answer {
    let mut warnings = match object.hidden {
        0 => vec![],
        1 => vec!["1 key is missing, because the token may not reveal it".into()],
        hidden => vec![format!("{hidden} keys are missing, because the token may not reveal them")],
    };
    let inherited =
        object.keys.iter().filter(|it| it.secret.name.environment != target.environment);
    warnings.extend(about_inherited(&inherited.map(|it| it.spelling.clone()).collect::<Vec<_>>()));
    if object.is_proposed {
        warnings.push("this answer includes proposed writes, which wait for approvals".into());
    }
    if object.lacks_inherited {
        warnings.push("an earlier version lacks the keys that this namespace inherits".into());
    }
    Answer::data(data).with_warnings(&warnings)
}

/// The value of a key that is no text. `meridian secret put` can store any text there, which must arrive unchanged.
fn typed(value: &[u8]) -> Option<Json> {
    serde_json::from_slice(value).ok().filter(|json| match json {
        Json::String(_) => false,
        Json::Number(number) => number.to_string().as_bytes() == value.trim_ascii_end(),
        _ => true,
    })
}

/// The form in which a read returns the keys.
#[derive(Clone, Copy)]
pub(super) enum Content {
    Values,
    /// The nested keys without values, down to a depth; zero: all.
    Subkeys {
        depth: u64,
    },
}

/// Replaces values by null. The parser has limited their depth.
fn subkeys(fields: Fields, depth: u64) -> Fields {
    let structure = |value| match value {
        Json::Object(inner) if depth != 1 && !inner.is_empty() => {
            subkeys(inner, depth.saturating_sub(1)).into()
        }
        _ => Json::Null,
    };
    fields.into_iter().map(|(key, value)| (key, structure(value))).collect()
}

impl Vault {
    /// The values below a path that the caller may see. Version zero is the current one.
    pub(super) async fn read(
        &self,
        ctx: &RequestContext,
        target: &Target,
        version: u64,
        content: Content,
    ) -> Result<Answer, Problem> {
        let (object, values) = self.object_with_values(ctx, target, version).await?;
        let (name, values) = match content {
            Content::Values => ("data", values),
            Content::Subkeys { depth } => ("subkeys", subkeys(values, depth)),
        };

        let version = read_version(&object);
        let metadata = version_json(&version, object.record.as_ref());
        if version.deleted_ms.is_some() {
            let data = json!({name: null, "metadata": metadata});
            return Ok(Answer::data(&data).with_status(StatusCode::NOT_FOUND));
        }
        if values.is_empty() && object.recorded().is_none_or(|one| !one.keys.is_empty()) {
            return Err(HttpError::NoSuchPath.into());
        }
        Ok(answer(&json!({name: values, "metadata": metadata}), &object, target))
    }

    pub(super) async fn object_with_values(
        &self,
        ctx: &RequestContext,
        target: &Target,
        version: u64,
    ) -> Result<(SecretObject, Fields), Problem> {
        for _ in 0..READS_MAX {
            let object = self.object(ctx, target, Some(version)).await?;
            if let Some(values) = self.values(ctx, target, &object.keys).await? {
                return Ok((object, values));
            }
        }
        let tenant = ctx.tenant.to_string();
        Err(EtcdError::Contended { tenant }.into())
    }

    /// A version of an object; `None`: the present one, with the list of all.
    async fn object(
        &self,
        ctx: &RequestContext,
        target: &Target,
        version: Option<u64>,
    ) -> Result<SecretObject, Problem> {
        let read = ReadObject {
            path: target.path.as_str().into(),
            environment: target.environment.clone(),
            version: version.filter(|it| *it > 0).map(|it| u32::try_from(it).unwrap_or(u32::MAX)),
            lists_versions: version.is_none(),
        };
        Ok(self.pipeline.read(ctx, &read, Consistency::newest(ctx.allows_stale)).await?.content)
    }

    /// The values of exactly these versions; `None` if one of them has been removed.
    async fn values(
        &self,
        ctx: &RequestContext,
        target: &Target,
        keys: &[ObjectKey],
    ) -> Result<Option<Fields>, Problem> {
        let mut values = Fields::new();
        for ObjectKey { spelling, secret, is_json, .. } in keys {
            let read = ReadKey { secret: secret.clone(), environment: target.environment.clone() };
            let value = match Secrets::new(&self.pipeline).read_key(ctx, &read).await {
                Ok((_, value)) => value,
                Err(RequestError::Rejection(why)) if is_missing(&why) => {
                    if why.code() == "SECRET_ERASED" {
                        continue;
                    }
                    return Ok(None);
                }
                Err(error) => return Err(error.into()),
            };
            let typed = is_json.then(|| typed(value.expose()));
            let value = match (typed.flatten(), std::str::from_utf8(value.expose())) {
                (Some(typed), _) => typed,
                (None, Ok(text)) => text.into(),
                (None, Err(_)) => STANDARD.encode(value.expose()).into(),
            };
            values.insert(spelling.to_string(), value);
        }
        Ok(Some(values))
    }

    /// The versions of an object, without its values.
    pub(super) async fn metadata(
        &self,
        ctx: &RequestContext,
        target: &Target,
    ) -> Result<Answer, Problem> {
        let object = self.object(ctx, target, None).await?;
        if object.version == 0 && object.record.as_ref().is_none_or(|it| it.created_ms == 0) {
            return Err(HttpError::NoSuchPath.into());
        }
        let (versions, record) = (versions(&object), object.record.as_ref());
        let first = versions.first().cloned().unwrap_or_default();
        // A record that is not stored has no time.
        let created_ms =
            record.map(|it| it.created_ms).filter(|ms| *ms > 0).unwrap_or(first.created_ms);
        let listed = versions.iter().map(|version| {
            let state = json!({
                "created_time": rfc3339_millis(version.created_ms),
                "deletion_time": version.deleted_ms.map(rfc3339_millis).unwrap_or_default(),
                "destroyed": false,
            });
            (version.number.to_string(), state)
        });
        let data = json!({
            "cas_required": record.is_some_and(|record| record.is_cas_required),
            "created_time": rfc3339_millis(created_ms),
            "current_version": object.version,
            "custom_metadata": custom_metadata(record),
            "delete_version_after": "0s",
            "max_versions": record.map_or(0, |record| record.versions_max),
            "oldest_version": first.number,
            "updated_time": rfc3339_millis(versions.last().map_or(created_ms, |last| last.created_ms)),
            "versions": listed.collect::<Fields>(),
        });
        Ok(answer(&data, &object, target))
    }

    /// The next parts of the paths below the target, of objects that the caller may list.
    pub(super) async fn list(
        &self,
        ctx: &RequestContext,
        target: &Target,
    ) -> Result<Answer, Problem> {
        let Target { path, environment } = target;
        let list = ListObjects { path: path.as_str().into(), environment: environment.clone() };
        let objects =
            self.pipeline.read(ctx, &list, Consistency::newest(ctx.allows_stale)).await?.content;
        let mut keys = BTreeSet::new();
        for rest in objects.iter().filter_map(|object| object.strip_prefix(path.as_str())) {
            let rest = rest.trim_start_matches('/');
            keys.insert(match rest.split_once('/') {
                Some((next, _)) => format!("{next}/"),
                None => rest.to_owned(),
            });
        }
        if keys.is_empty() {
            return Err(HttpError::NoSuchPath.into());
        }
        Ok(Answer::data(&json!({"keys": keys})))
    }
}
