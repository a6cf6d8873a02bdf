//! Tokens: values that stand for others, such as card numbers, in systems that need not know them.
//!
//! ```text
//!   tok_<32 hexadecimal digits>  -->  row in the space secret: t <application> 0 <name> 0 <16 bytes>  -->  sealed value
//! ```
//!
//! Tokens of another name are other tokens. Texts that were encrypted in their format have no row.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, KeyRanges, Read, Required};
use meridian_configuration::key::SecretRowKind;
use meridian_configuration::name::SecretName;
use meridian_configuration::paths::path;
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_core::hex::hex;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::Mask;

use crate::masks::{self, MaskedValues, token_path};

/// The maximum number of values in one request.
pub const TOKENS_MAX: usize = 256;

const PREFIX: &str = "tok_";

/// The id of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenId(pub [u8; 16]);

impl TokenId {
    /// Parses a token.
    pub fn parse(token: &str) -> Result<Self, SecretRejection> {
        let digits = token.strip_prefix(PREFIX).filter(|digits| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            digits.len() == 32 && digits.bytes().all(is_digit)
        });
        let number = digits.and_then(|digits| u128::from_str_radix(digits, 16).ok());
        let number = number.ok_or(SecretRejection::InvalidToken)?;
        Ok(Self(number.to_be_bytes()))
    }

    /// The key of the row.
    fn key(self, name: &SecretName) -> Bytes {
        let mut key = prefix(name);
        key.extend_from_slice(&self.0);
        key.into()
    }
}

impl std::fmt::Display for TokenId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{PREFIX}{}", hex(self.0))
    }
}

fn prefix(name: &SecretName) -> Vec<u8> {
    let (application, key) = (name.application.as_str(), name.key.as_str());
    [&SecretRowKind::Token.prefix(), application.as_bytes(), b"\0", key.as_bytes(), b"\0"].concat()
}

fn required(verb: Verb, name: &SecretName) -> Requirements {
    Requirements::from_iter([path(verb, token_path(name))])
}

/// The permissions for storing tokens.
pub fn required_to_store(name: &SecretName) -> Requirements {
    required(Verb::Tokenize, name)
}

/// Stores tokens. Existing ones stay as they are: a deterministic token has the same value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreTokens {
    /// The kind of the values, without an environment.
    pub name: SecretName,
    /// The tokens with their sealed values.
    pub tokens: Vec<(TokenId, Bytes)>,
    /// The revision of the tenant's keys when the values were sealed.
    pub keys: Revision,
}

impl FeatureWrite for StoreTokens {
    fn describe(&self) -> Description {
        Description::new(format!("create tokens of {}: {}", self.name, self.tokens.len()))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required_to_store(&self.name))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(self.name.key.level())?;
        let keys = rows::tenant_keys(view)?.map_or(0, |(_, revision)| revision);
        if keys != self.keys {
            return Err(SecretRejection::OtherKeys.into());
        }
        let (mut compares, mut ops) = (vec![rows::keys_unchanged(keys)], vec![]);
        for (token, sealed) in &self.tokens {
            let key = token.key(&self.name);
            let range = KeyRange::single(key.clone());
            if view.range(&Range::of(Space::SECRET, range.clone()))?.kvs.is_empty() {
                compares.push(Compare::equal(Space::SECRET, range, Operand::Mod(0)));
                ops.push(put(key, sealed.clone()));
            }
        }
        Ok(Txn::guarded(compares, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

fn put(key: Bytes, value: Bytes) -> Op {
    Op::put(Space::SECRET, key, value)
}

/// Reads the sealed values of tokens, with the keys of the tenant from the same view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadTokens {
    pub name: SecretName,
    /// Empty if only the permission is needed, for texts that were encrypted in their format.
    pub tokens: Vec<TokenId>,
}

impl Read for ReadTokens {
    type Answer = Vec<Bytes>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required(Verb::Detokenize, &self.name))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Bytes>, Rejection> {
        let sealed = self.tokens.iter().map(|token| {
            let range = KeyRange::single(token.key(&self.name));
            let found = call.view.range(&Range::of(Space::SECRET, range))?.kvs;
            let found = found.into_iter().next();
            Ok(found.ok_or(SecretRejection::UnknownToken)?.value)
        });
        sealed.collect()
    }

    /// Every read of a value is recorded, whatever the policy of the tenant says; see the service.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

/// Reads the values of tokens of which only a part will be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadMaskedTokens(pub ReadTokens);

impl Read for ReadMaskedTokens {
    type Answer = (Vec<Bytes>, Mask);

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required(Verb::ReadMasked, &self.0.name))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let mask = masks::mask(call.view, MaskedValues::Tokens, &self.0.name)?;
        Ok((self.0.answer(call)?, mask))
    }
}

/// A stored token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredToken {
    pub name: SecretName,
    pub token: TokenId,
    pub sealed: Bytes,
    pub revision: Revision,
}

/// All tokens of a tenant.
pub fn all_tokens(view: &dyn View) -> Result<Vec<StoredToken>, Rejection> {
    let range = KeyRange::prefix(SecretRowKind::Token.prefix());
    let found = view.range(&Range::of(Space::SECRET, range))?.kvs.into_iter();
    let tokens = found.filter_map(|kv| {
        let (name, id) = kv.key.get(1..)?.split_last_chunk::<16>()?;
        let name = std::str::from_utf8(name).ok()?.strip_suffix('\0')?;
        Some(StoredToken {
            name: SecretName::parse(&name.replacen('\0', "/", 1)).ok()?,
            token: TokenId(*id),
            sealed: kv.value,
            revision: kv.mod_revision,
        })
    });
    Ok(tokens.collect())
}

/// Replaces the sealed value of a token by the same value with another key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResealToken {
    pub stored: StoredToken,
    pub sealed: Bytes,
    /// The revision of the tenant's keys when the value was sealed.
    pub keys: Revision,
}

impl FeatureWrite for ResealToken {
    fn describe(&self) -> Description {
        Description::new(format!("change the encryption of a token of {}", self.stored.name))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required(Verb::KeysRewrap, &self.stored.name))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// It completes the request of a user who rotates keys.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let keys = rows::tenant_keys(call.view)?.map_or(0, |(_, revision)| revision);
        if keys != self.keys {
            return Err(SecretRejection::OtherKeys.into());
        }
        let key = self.stored.token.key(&self.stored.name);
        let range = Range::of(Space::SECRET, KeyRange::single(key.clone()));
        let found = call.view.range(&range)?.kvs;
        if found.first().map(|row| row.mod_revision) != Some(self.stored.revision) {
            // It was stored again in the meantime, with the present keys.
            return Ok(Txn::default());
        }
        let unchanged = Compare::equal(
            Space::SECRET,
            KeyRange::single(key.clone()),
            Operand::Mod(self.stored.revision),
        );
        let compares = vec![rows::keys_unchanged(keys), unchanged];
        Ok(Txn::guarded(compares, vec![put(key, self.sealed.clone())]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
