//! The KV engine: the secrets below a path are the keys of one object.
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
use meridian_domain::config::name::Environment;
use meridian_domain::secret::object::{
    ListObjects, ObjectKey, ReadObject, SecretObject, is_missing,
};
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{SecretName, Selector};
use serde_json::{Map, Value as Json, json};

use super::{Answer, Vault, malformed};
use crate::pipeline::Consistency;
use crate::request::RequestContext;
use crate::status::problem::{HttpError, Problem};
use crate::status::{EtcdError, RequestError};

/// How often an object is read if its secrets keep changing.
const READS_MAX: usize = 8;

fn time(unix_ms: u64) -> String {
    let at = std::time::UNIX_EPOCH + std::time::Duration::from_millis(unix_ms);
    humantime::format_rfc3339_millis(at).to_string()
}

/// The version of an object: that of its secret, or the sum of several, which increases with each new version.
fn version(object: &SecretObject) -> u64 {
    object.keys.iter().map(|key| u64::from(key.secret.version.number)).sum()
}

/// The creation of the newest CURRENT version, in milliseconds since 1970-01-01T00:00:00Z.
fn created_ms(object: &SecretObject) -> u64 {
    let created = object.keys.iter().map(|key| key.secret.version.created_unix_ms);
    created.max().unwrap_or_default()
}

/// Data, with a warning if a part of it is missing.
fn answer(data: &Json, hidden: usize) -> Answer {
    let warning = match hidden {
        0 => return Answer::data(data),
        1 => "1 key is missing, because the token may not reveal it".into(),
        hidden => format!("{hidden} keys are missing, because the token may not reveal them"),
    };
    Answer::with_warning(data, &warning)
}

impl Vault {
    /// The values below a path that the caller may see. Version zero is the current one.
    pub(super) async fn read(
        &self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        path: &str,
        version: u64,
    ) -> Result<Answer, Problem> {
        for _ in 0..READS_MAX {
            let object = self.object(ctx, environment, path, version).await?;
            if let Some(values) = self.values(ctx, environment, &object).await? {
                if values.is_empty() {
                    return Err(HttpError::NoSuchPath.into());
                }
                let data = json!({
                    "data": values,
                    "metadata": {
                        "created_time": time(created_ms(&object)),
                        "custom_metadata": null,
                        "deletion_time": "",
                        "destroyed": false,
                        "version": self::version(&object),
                    },
                });
                return Ok(answer(&data, object.hidden));
            }
        }
        let tenant = ctx.tenant.to_string();
        Err(EtcdError::Contended { tenant }.into())
    }

    /// The versions of an object at one revision.
    async fn object(
        &self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        path: &str,
        version: u64,
    ) -> Result<SecretObject, Problem> {
        let read = ReadObject {
            path: path.into(),
            environment: environment.cloned(),
            version: (version > 0).then(|| u32::try_from(version).unwrap_or(u32::MAX)),
        };
        let found = self.pipeline.read(ctx, &read, Consistency::Linearizable).await;
        let object = found.map_err(|error| match &error {
            // Not 404: the secrets exist, but somebody has renamed the environment or misspelt it.
            RequestError::Rejection(why) if why.code() == "CONFIG_NOT_FOUND" => {
                malformed("the namespace is no environment")
            }
            _ => error.into(),
        })?;
        let found = &object.content;
        if found.keys.is_empty() {
            return Err(HttpError::NoSuchPath.into());
        }
        if version > 0 && !found.is_whole() && version != self::version(found) {
            return Err(malformed(
                "this path has several secrets, and only their current version can be read",
            ));
        }
        Ok(object.content)
    }

    /// The values of exactly these versions; `None` if one of them has been replaced.
    async fn values(
        &self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        object: &SecretObject,
    ) -> Result<Option<Map<String, Json>>, Problem> {
        let mut values = Map::new();
        for ObjectKey { key, secret, .. } in &object.keys {
            let read = ReadValue {
                // The environment of the reader, on which the permission depends.
                name: secret.name.at(environment.cloned()),
                selector: Selector::Number(secret.version.number),
            };
            let (found, value) = match self.pipeline.read_secret(ctx, &read).await {
                Ok(found) => found,
                Err(RequestError::Rejection(why)) if is_missing(&why) => {
                    if why.code() == "SECRET_ERASED" {
                        continue;
                    }
                    return Ok(None);
                }
                Err(error) => return Err(error.into()),
            };
            if found.version.id != secret.version.id {
                return Ok(None);
            }
            let value = match std::str::from_utf8(value.expose()) {
                Ok(text) => text.to_owned(),
                Err(_) => STANDARD.encode(value.expose()),
            };
            values.insert(key.to_string(), value.into());
        }
        Ok(Some(values))
    }

    /// The versions of an object, without its values.
    pub(super) async fn metadata(
        &self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        path: &str,
    ) -> Result<Answer, Problem> {
        let object = self.object(ctx, environment, path, 0).await?;
        let current = version(&object);
        let mut versions = vec![(current, created_ms(&object))];
        if object.is_whole() {
            let all = object.keys.iter().flat_map(|key| key.versions.present());
            let all = all.map(|version| (version.number.into(), version.created_unix_ms));
            versions = all.collect();
        }
        let (first, last) = (versions.first(), versions.last());
        let (first, last) = (first.copied().unwrap_or_default(), last.copied().unwrap_or_default());
        let listed = versions.iter().map(|(number, created_ms)| {
            let version = json!({
                "created_time": time(*created_ms),
                "deletion_time": "",
                "destroyed": false,
            });
            (number.to_string(), version)
        });
        let data = json!({
            "cas_required": false,
            "created_time": time(first.1),
            "current_version": current,
            "custom_metadata": null,
            "delete_version_after": "0s",
            "max_versions": 0,
            "oldest_version": first.0,
            "updated_time": time(last.1),
            "versions": listed.collect::<Map<String, Json>>(),
        });
        Ok(answer(&data, object.hidden))
    }

    /// The next parts of the paths below `path`, of secrets that the caller may list.
    pub(super) async fn list(
        &self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        path: &str,
    ) -> Result<Answer, Problem> {
        let list = ListObjects { path: path.into(), environment: environment.cloned() };
        let found = self.pipeline.read(ctx, &list, Consistency::Linearizable);
        let prefix = match path {
            "" => String::new(),
            path => format!("{path}/"),
        };
        let names = found.await?.content;
        let objects: BTreeSet<String> = names.iter().flat_map(objects).collect();
        let mut keys = BTreeSet::new();
        for rest in objects.iter().filter_map(|object| object.strip_prefix(&prefix)) {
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

/// The paths of the objects with a secret. The last part of its name is a key of the object. A secret directly below the
/// application is also an object of its own, because clients expect it below the application.
fn objects(name: &SecretName) -> Vec<String> {
    let whole = name.at(None).to_string();
    let mut found = vec![];
    if let Some((object, _)) = whole.rsplit_once('/') {
        found.push(object.to_owned());
    }
    if !name.key.as_str().contains('/') {
        found.push(whole);
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_paths_in_lists_can_be_read() {
        for (name, expected) in [
            ("shop/db", &["shop", "shop/db"][..]),
            ("shop/db@prod", &["shop", "shop/db"]),
            ("shop/db/user", &["shop/db"]),
            ("shop/db/a/b", &["shop/db/a"]),
        ] {
            assert_eq!(objects(&name.parse().unwrap()), expected, "{name}");
        }
    }
}
