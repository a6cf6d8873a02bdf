//! Masks of secrets and of tokenized values: what readers see who may not see everything.
//!
//! ```text
//!   space secret   m <0 secret, 1 tokens> <application> 0 <name>     version 1, number of the mask
//! ```
//!
//! Values without a row are masked completely. A mask discloses something, so changing one needs `reclassify` and not `write`.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_configuration::key::{Key, SecretRowKind};
use meridian_configuration::name::SecretName;
use meridian_configuration::paths::{any_key, path, secret_path};
use meridian_configuration::secret::SecretRejection;
use meridian_configuration::visibility::Visibility;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::Mask;

const VERSION: u8 = 1;

/// The values to which a mask applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum MaskedValues {
    /// Those of a secret, in all environments.
    Secret = 0,
    /// Those behind tokens of this kind.
    Tokens = 1,
}

impl MaskedValues {
    fn key(self, name: &SecretName) -> Bytes {
        let (application, key) = (name.application.as_str(), name.key.as_str());
        let parts: [&[u8]; 5] = [
            &[SecretRowKind::Mask as u8],
            &[self as u8],
            application.as_bytes(),
            b"\0",
            key.as_bytes(),
        ];
        parts.concat().into()
    }

    fn path(self, name: &SecretName) -> String {
        match self {
            Self::Secret => secret_path(&name.at(None)),
            Self::Tokens => token_path(name),
        }
    }
}

/// The permission path of the tokens of a kind.
pub fn token_path(name: &SecretName) -> String {
    format!("token/{}/{}", name.application, name.key)
}

fn decode(row: &[u8]) -> Result<Mask, Rejection> {
    let number = row.strip_prefix(&[VERSION]).and_then(|rest| match rest {
        [number] => Some(*number),
        _ => None,
    });
    let mask = number.and_then(Mask::from_number);
    let unreadable = || SecretRejection::Unreadable {
        name: "mask".into(),
        why: "a newer version wrote it".into(),
    };
    Ok(mask.ok_or_else(unreadable)?)
}

/// The mask of values.
pub fn mask(view: &dyn View, of: MaskedValues, name: &SecretName) -> Result<Mask, Rejection> {
    let range = KeyRange::single(of.key(name));
    let found = view.range(&Range::of(Space::SECRET, range))?.kvs;
    found.first().map_or(Ok(Mask::default()), |row| decode(&row.value))
}

/// Lists the masks that are not the default one, as far as the caller may see their secrets and tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadMasks;

impl Read for ReadMasks {
    type Answer = Vec<(MaskedValues, SecretName, Mask)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let visibility = Visibility::of(call.principal);
        let range = KeyRange::prefix(SecretRowKind::Mask.prefix());
        let mut masks = vec![];
        for row in call.view.range(&Range::of(Space::SECRET, range))?.kvs {
            let Some((kind, rest)) = row.key.get(1..).and_then(<[u8]>::split_first) else {
                continue;
            };
            let of = match kind {
                0 => MaskedValues::Secret,
                1 => MaskedValues::Tokens,
                _ => continue,
            };
            // The key of a secret for all environments ends with the zero after its name.
            let Some(Key::Secret(name)) = Key::decode(&[b"x", rest, b"\0"].concat()) else {
                continue;
            };
            if visibility.allows_path(Verb::List, of.path(&name)) {
                masks.push((of, name, decode(&row.value)?));
            }
        }
        Ok(masks)
    }
}

/// Sets the mask of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetMask {
    pub of: MaskedValues,
    /// Without an environment.
    pub name: SecretName,
    pub mask: Mask,
}

impl FeatureWrite for SetMask {
    fn describe(&self) -> Description {
        let of = match self.of {
            MaskedValues::Secret => "the secret",
            MaskedValues::Tokens => "the tokens of",
        };
        Description::new(format!("set the mask of {of} {} to {}", self.name, self.mask))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let at = self.of.path(&self.name);
        Ok(Requirements::from_iter([path(Verb::Reclassify, at)]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(self.name.key.level())?;
        let key = self.of.key(&self.name);
        let op = if self.mask == Mask::default() {
            Op::delete(Space::SECRET, KeyRange::single(key))
        } else {
            Op::put(Space::SECRET, key, vec![VERSION, self.mask as u8].into())
        };
        Ok(Txn::single(op))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
