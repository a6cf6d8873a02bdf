//! The reads of secrets, and the permissions that they need.
//!
//! ```text
//!   read_meta   a secret with its versions, but no value        list    the names of secrets
//!   reveal      the value                                       write, delete    see the writes
//!   read_masked the part of the value that its mask shows
//! ```
//!
//! Answers contain sealed values only. The member that received the request opens them.

use bytes::Bytes;
use meridian_access::decide::is_allowed;
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::answer::latest_write;
use meridian_configuration::key::{self, Key, RowKind};
use meridian_configuration::layer::Layer;
use meridian_configuration::name::{Application, Environment, SecretName};
use meridian_configuration::paths::{any_key, path, secret_path};
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::resolve::Resolver;
use meridian_configuration::row::WriteStamp;
use meridian_configuration::secret::detection::DetectionMode;
use meridian_configuration::secret::resolve::{AppliedSecret, find};
use meridian_configuration::secret::{SecretRejection, rows, usage};
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::{Class, Mask, Selector, Versions};

use crate::masks::{self, MaskedValues};

/// The permission to see the value of a secret. The environment of the name is that of the reader, even if the value is
/// inherited.
pub fn reveal_permission(name: &SecretName) -> Requirement {
    path(Verb::Reveal, secret_path(name))
}

/// Reads a sealed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadValue {
    /// With the environment for which the secret is read.
    pub name: SecretName,
    pub selector: Selector,
}

/// A sealed value with its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredValue {
    pub secret: AppliedSecret,
    pub sealed: Bytes,
    /// The keys of the tenant in the same view, with their revision.
    pub keys: (Bytes, Revision),
    /// The encrypted key of the data subject, if the value belongs to one.
    pub subject: Option<Bytes>,
}

impl StoredValue {
    pub(crate) fn of(view: &dyn View, secret: AppliedSecret) -> Result<Self, Rejection> {
        let sealed = rows::sealed_value(view, &secret.name, secret.version.number)?;
        let unreadable = |why: &str| SecretRejection::Unreadable {
            name: secret.name.to_string(),
            why: why.into(),
        };
        let Some(sealed) = sealed else {
            return Err(if secret.version.class == Class::Personal {
                let name = secret.name.to_string();
                SecretRejection::Erased { name }.into()
            } else {
                unreadable("its value is missing").into()
            });
        };
        let subject = rows::subject_of_value(view, &sealed)?;
        let keys = rows::tenant_keys(view)?;
        let keys = keys.ok_or_else(|| unreadable("the keys of the tenant were destroyed"))?;
        Ok(Self { secret, sealed, keys, subject })
    }
}

impl Read for ReadValue {
    type Answer = StoredValue;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([reveal_permission(&self.name)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<StoredValue, Rejection> {
        let view = call.view;
        let reader = RowReader::of(view);
        let environments = Resolver::new(&reader).lineage(self.name.environment.as_ref())?;
        let Some(secret) = find(&reader, &environments, &self.name, self.selector)? else {
            return Err(missing(view, &self.name)?.into());
        };
        StoredValue::of(view, secret)
    }

    /// Every read of a value is recorded, whatever the policy of the tenant says; see the service.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// Why a secret has no value: it does not exist, or was deleted.
fn missing(view: &dyn View, name: &SecretName) -> Result<SecretRejection, Rejection> {
    let (versions, _) = rows::versions(view, name)?;
    let name = name.to_string();
    Ok(if versions.is_deleted() {
        SecretRejection::Deleted { name }
    } else {
        SecretRejection::NotFound { name }
    })
}

/// Reads a value of which only a part will be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadMasked(pub ReadValue);

impl Read for ReadMasked {
    type Answer = (StoredValue, Mask);

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        // Who may see the whole value may also see a part of it.
        let whole = [reveal_permission(&self.0.name)];
        if caller.is_some_and(|caller| is_allowed(&caller.rights, &whole)) {
            return Ok(Requirements::from_iter(whole));
        }
        let needed = path(Verb::ReadMasked, secret_path(&self.0.name));
        Ok(Requirements::from_iter([needed]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let mask = masks::mask(call.view, MaskedValues::Secret, &self.0.name)?;
        Ok((self.0.answer(call)?, mask))
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// A secret without its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedSecret {
    pub name: SecretName,
    pub versions: Versions,
    pub revision: Revision,
    /// The latest write.
    pub stamp: WriteStamp,
}

/// Reads the versions of a secret, and the documents that refer to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Describe {
    /// Exactly this secret, without inheritance.
    pub name: SecretName,
}

/// The answer to [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub secret: ListedSecret,
    /// The layers that refer to it, as far as the caller may see them.
    pub used_by: Vec<Layer>,
}

impl Read for Describe {
    type Answer = Description;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let needed = path(Verb::ReadMeta, secret_path(&self.name));
        Ok(Requirements::from_iter([needed]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Description, Rejection> {
        let view = call.view;
        let reader = RowReader::of(view);
        let key = Key::Secret(self.name.clone());
        let Some(held) = reader.get(&key)? else {
            return Err(missing(view, &self.name)?.into());
        };
        let versions: Versions = held.state()?;
        if versions.is_deleted() {
            return Err(missing(view, &self.name)?.into());
        }
        let visibility = Visibility::of(call.principal);
        let mut used_by = usage::layers(&reader, &self.name)?;
        used_by.retain(|layer| visibility.allows_row(Verb::List, &Key::Content(layer.clone())));
        Ok(Description {
            secret: ListedSecret {
                name: self.name.clone(),
                versions,
                revision: held.revision,
                stamp: latest_write(&held)?,
            },
            used_by,
        })
    }
}

/// Lists the secrets that the caller may see, ordered by name. Those that were deleted are only for the cluster itself, which
/// encrypts them again after a rotation of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// Only those of this application.
    pub application: Option<Application>,
}

impl Read for List {
    type Answer = Vec<ListedSecret>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ListedSecret>, Rejection> {
        let is_system = matches!(call.principal, Principal::System);
        let is_wanted = |versions: &Versions| is_system || !versions.is_deleted();
        listed(call.view, call.principal, self.application.as_ref(), &is_wanted)
    }
}

/// Lists the secrets with deleted versions that can be restored, as far as the caller may see them, ordered by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListDeleted {
    /// Only those of this application.
    pub application: Option<Application>,
}

impl Read for ListDeleted {
    type Answer = Vec<ListedSecret>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ListedSecret>, Rejection> {
        let is_wanted = |versions: &Versions| !versions.deleted().is_empty();
        listed(call.view, call.principal, self.application.as_ref(), &is_wanted)
    }
}

fn listed(
    view: &dyn View,
    principal: &Principal,
    application: Option<&Application>,
    is_wanted: &dyn Fn(&Versions) -> bool,
) -> Result<Vec<ListedSecret>, Rejection> {
    let reader = RowReader::of(view);
    let visibility = Visibility::of(principal);
    let prefix = application.map_or_else(|| RowKind::Secret.prefix(), key::secrets_of);
    let mut found = vec![];
    for (key, held) in reader.scan(&prefix)? {
        if !visibility.allows_row(Verb::List, &key) {
            continue;
        }
        let Key::Secret(name) = key else { continue };
        let versions: Versions = held.state()?;
        if is_wanted(&versions) {
            let (revision, stamp) = (held.revision, latest_write(&held)?);
            found.push(ListedSecret { name, versions, revision, stamp });
        }
    }
    Ok(found)
}

/// Reads the settings for credentials in ordinary configuration, as far as the caller may see them. The first one is for all
/// environments without a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadDetection;

impl Read for ReadDetection {
    type Answer = Vec<(Option<Environment>, DetectionMode)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let visibility = Visibility::of(call.principal);
        let mut found = vec![(None, DetectionMode::default())];
        for (key, held) in RowReader::of(call.view).scan(&RowKind::Detection.prefix())? {
            match key {
                Key::Detection(None) => found = vec![(None, held.state()?)],
                Key::Detection(Some(name)) if visibility.environment(&name) => {
                    found.push((Some(name), held.state()?));
                }
                _ => {}
            }
        }
        Ok(found)
    }
}
