//! Tokens for values such as card numbers.
//!
//! ```text
//!   random          another token each time                 the value is stored, sealed
//!   deterministic   the same token for the same value       the value is stored, sealed
//!   format          a text of the same length and form      nothing is stored
//!   encrypted       the encrypted value                     nothing is stored
//! ```

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_domain::access::Action;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::tokens::{
    ReadMaskedTokens, ReadTokens, ResealToken, StoreTokens, StoredToken, TOKENS_MAX, TokenId,
    all_tokens, required_to_store,
};
use meridian_domain::secret::{Class, KeyNumber, SecretName, SecretRejection, VersionId, rows};
use meridian_keyring::OpenError;
use meridian_keyring::tenant::format_preserving::FormatError;
use meridian_keyring::tenant::{TenantCipher, ValuePlace, sealed_key};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_storage::store::Tenant;

use super::keys::is_lost;
use super::{SEALS_MAX, Secrets, is_other_keys, unreadable};

/// The kind of tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenMode {
    Random,
    Deterministic,
    Format,
    Encrypted,
}

impl TokenMode {
    /// Whether the values are stored. Otherwise, tokens contain them.
    fn stores_values(self) -> bool {
        matches!(self, Self::Random | Self::Deterministic)
    }
}

/// Tokens to resolve.
#[derive(Clone, Debug)]
pub struct GivenTokens {
    /// The kind of the values.
    pub name: SecretName,
    pub mode: TokenMode,
    /// The number of the key with which texts were encrypted in their format; `None`: the one for new tokens.
    pub key: Option<KeyNumber>,
    pub tokens: Vec<String>,
}

impl GivenTokens {
    /// The ids of tokens whose values are stored.
    fn ids(&self) -> Result<Vec<TokenId>, RequestError> {
        check_count(self.tokens.len())?;
        if !self.mode.stores_values() {
            return Ok(vec![]);
        }
        let ids = self.tokens.iter().map(|token| TokenId::parse(token));
        Ok(ids.collect::<Result<_, _>>()?)
    }

    fn read(&self) -> Result<ReadTokens, RequestError> {
        Ok(ReadTokens { name: self.name.clone(), tokens: self.ids()? })
    }
}

/// The place to which the value of a token is bound.
fn place(name: &SecretName, token: TokenId) -> ValuePlace<'_> {
    ValuePlace {
        environment: "",
        namespace: name.application.as_str(),
        name: name.key.as_str(),
        version: VersionId(token.0),
    }
}

/// The beginning of encrypted values.
const ENCRYPTED: &str = "enc_";

/// Encrypts values that nobody stores here.
fn encrypt(
    cipher: &TenantCipher,
    name: &SecretName,
    mode: TokenMode,
    values: &[String],
) -> Result<Vec<String>, RequestError> {
    if mode == TokenMode::Encrypted {
        let place = place(name, TokenId([0; 16]));
        let each = values.iter().map(|value| {
            let encrypted = cipher.encrypt_text(&place, value.as_bytes());
            let encrypted = encrypted.map_err(|error| unreadable(name, error))?;
            Ok(format!("{ENCRYPTED}{}", URL_SAFE_NO_PAD.encode(encrypted)))
        });
        return each.collect();
    }
    let cipher = cipher.format_cipher(None);
    let cipher = cipher.map_err(|error| unreadable(name, error))?;
    let tweak = name.to_string();
    let each = values.iter().map(|value| {
        let encrypted = cipher.encrypt(tweak.as_bytes(), value);
        encrypted.map_err(format_rejection)
    });
    each.collect()
}

/// Decrypts the tokens of [`encrypt`].
fn decrypt(cipher: &TenantCipher, given: &GivenTokens) -> Result<Vec<String>, RequestError> {
    let name = &given.name;
    let failed = |error: OpenError| -> RequestError {
        match error {
            OpenError::UnknownKey(number) => {
                SecretRejection::NoTokenKey { number: number.0 }.into()
            }
            error => unreadable(name, error),
        }
    };
    if given.mode == TokenMode::Encrypted {
        let place = place(name, TokenId([0; 16]));
        let each = given.tokens.iter().map(|token| {
            let encrypted = token.strip_prefix(ENCRYPTED);
            let encrypted = encrypted.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
            let encrypted =
                encrypted.ok_or_else(|| Rejection::from(SecretRejection::InvalidToken))?;
            let value = cipher.decrypt_text(&place, &encrypted).map_err(failed)?;
            Ok(String::from_utf8_lossy(value.expose()).into_owned())
        });
        return each.collect();
    }
    let cipher = cipher.format_cipher(given.key).map_err(failed)?;
    let tweak = name.to_string();
    let each = given.tokens.iter().map(|token| {
        let decrypted = cipher.decrypt(tweak.as_bytes(), token);
        decrypted.map_err(format_rejection)
    });
    each.collect()
}

fn format_rejection(error: FormatError) -> RequestError {
    let why = error.to_string().into();
    SecretRejection::Format { why }.into()
}

fn check_count(count: usize) -> Result<(), RequestError> {
    if count > TOKENS_MAX {
        let limit = TOKENS_MAX;
        return Err(SecretRejection::TooManyValues { limit }.into());
    }
    Ok(())
}

impl Secrets<'_> {
    /// Replaces values by tokens. Returns them with the number of their key.
    pub async fn tokenize(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        mode: TokenMode,
        values: &[String],
    ) -> Result<(Vec<String>, KeyNumber), RequestError> {
        check_count(values.len())?;
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&required_to_store(name))).await?;
        self.until_keys_are_ready().await;
        if rows::tenant_keys(&tenant.view())?.is_none() {
            self.create_tenant_keys(&tenant).await?;
        }
        for _ in 0..SEALS_MAX {
            let (cipher, keys) = self.token_cipher(&tenant, name)?;
            let key = cipher.token_key();
            let key = key.map_err(|error| unreadable(name, error))?;
            if !mode.stores_values() {
                return Ok((encrypt(&cipher, name, mode, values)?, key));
            }
            let sealed = values.iter().map(|value| seal(&cipher, name, mode, value));
            let tokens: Vec<(TokenId, bytes::Bytes)> = sealed.collect::<Result<_, _>>()?;
            let shown = tokens.iter().map(|(token, _)| token.to_string()).collect();
            let store = StoreTokens { name: name.clone(), tokens, keys };
            // A repeated request has other random tokens, which must be stored as well.
            match self.pipeline.write(&ctx.without_request_id(), Intent::feature(store)).await {
                Ok(_) => return Ok((shown, key)),
                Err(error) if is_other_keys(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let tenant = ctx.tenant.to_string();
        Err(EtcdError::Contended { tenant }.into())
    }

    /// Returns the values of tokens. They are recorded before this returns.
    pub async fn detokenize(
        self,
        ctx: &RequestContext,
        given: &GivenTokens,
    ) -> Result<Vec<String>, RequestError> {
        let read = given.read()?;
        let found = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?;
        let values = self.open_tokens(ctx, given, &found.content).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let names = std::slice::from_ref(&given.name);
        self.pipeline.audit_revealed_secrets(&tenant, ctx, names).await?;
        Ok(values)
    }

    /// Returns the parts of the values of tokens that their mask shows.
    pub async fn detokenize_masked(
        self,
        ctx: &RequestContext,
        given: &GivenTokens,
    ) -> Result<Vec<String>, RequestError> {
        let read = ReadMaskedTokens(given.read()?);
        let found = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?;
        let (sealed, mask) = found.content;
        let values = self.open_tokens(ctx, given, &sealed).await?;
        Ok(values.iter().map(|value| mask.apply(value)).collect())
    }

    /// Replaces tokens by new ones with the present key, for callers who may not see the values.
    pub async fn retokenize(
        self,
        ctx: &RequestContext,
        given: &GivenTokens,
    ) -> Result<(Vec<String>, KeyNumber), RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline
            .permit(ctx, &tenant, Action::Prepare(&required_to_store(&given.name)))
            .await?;
        let read = given.read()?;
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let found = self.pipeline.read(&system, &read, Consistency::Linearizable).await?;
        let values = self.open_tokens(ctx, given, &found.content).await?;
        self.tokenize(ctx, &given.name, given.mode, &values).await
    }

    /// The values of tokens. `sealed` has those that are stored.
    async fn open_tokens(
        self,
        ctx: &RequestContext,
        given: &GivenTokens,
        sealed: &[bytes::Bytes],
    ) -> Result<Vec<String>, RequestError> {
        let name = &given.name;
        let tenant = self.pipeline.known_tenant(ctx)?;
        self.until_keys_are_ready().await;
        let (cipher, _) = self.token_cipher(&tenant, name)?;
        if !given.mode.stores_values() {
            return decrypt(&cipher, given);
        }
        let ids = given.ids()?;
        let each = ids.iter().zip(sealed).map(|(token, sealed)| {
            let value = cipher.open(&place(name, *token), sealed);
            let value = value.map_err(|error| unreadable(name, error))?;
            Ok(String::from_utf8_lossy(value.expose()).into_owned())
        });
        each.collect()
    }

    /// The open keys of the tenant with their revision.
    fn token_cipher(
        self,
        tenant: &Arc<Tenant>,
        name: &SecretName,
    ) -> Result<(Arc<TenantCipher>, i64), RequestError> {
        let view = tenant.view();
        let keys = rows::tenant_keys(&view)?.map_or(0, |(_, revision)| revision);
        let cipher = self.tenant_cipher(tenant, &view)?;
        let cipher = cipher.ok_or_else(|| unreadable(name, "the tenant has no keys"))?;
        Ok((cipher, keys))
    }

    /// Seals the values of all tokens with the active key that have another one. Returns their number.
    pub(super) async fn reseal_tokens(self, tenant: &Arc<Tenant>) -> Result<u64, RequestError> {
        let mut resealed = 0;
        for stored in all_tokens(&tenant.view())? {
            for _ in 0..SEALS_MAX {
                match self.reseal_token(tenant, &stored).await {
                    // The keys of the tenant changed at the same time.
                    Err(error) if is_other_keys(&error) => {}
                    done => {
                        resealed += u64::from(done?);
                        break;
                    }
                }
            }
        }
        Ok(resealed)
    }

    /// Seals the value of a token with the active key. Returns false if it has this key already.
    async fn reseal_token(
        self,
        tenant: &Arc<Tenant>,
        stored: &StoredToken,
    ) -> Result<bool, RequestError> {
        let (cipher, keys) = self.token_cipher(tenant, &stored.name)?;
        let failed = |error: OpenError| unreadable(&stored.name, error);
        let active = cipher.active_key(Class::Secret);
        let active = active.map_err(|error| unreadable(&stored.name, error))?;
        if sealed_key(&stored.sealed).map_err(failed)? == active {
            return Ok(false);
        }
        let place = place(&stored.name, stored.token);
        let value = match cipher.open(&place, &stored.sealed) {
            Err(error) if is_lost(error) => return Ok(false),
            value => value.map_err(failed)?,
        };
        let sealed = cipher.seal(Class::Secret, &place, value.expose());
        let sealed = sealed.map_err(|error| unreadable(&stored.name, error))?;
        let reseal = ResealToken { stored: stored.clone(), sealed: sealed.into(), keys };
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        self.pipeline.write(&ctx, Intent::feature(reseal)).await?;
        Ok(true)
    }
}

/// The keys with which the values of tokens are sealed.
pub(super) fn keys_of_tokens(tokens: &[StoredToken]) -> Vec<KeyNumber> {
    let keys = tokens.iter().filter_map(|token| sealed_key(&token.sealed).ok());
    keys.collect()
}

/// Chooses the token of a value, and seals the value.
fn seal(
    cipher: &TenantCipher,
    name: &SecretName,
    mode: TokenMode,
    value: &str,
) -> Result<(TokenId, bytes::Bytes), RequestError> {
    let token = if mode == TokenMode::Deterministic {
        // The fingerprint depends on the name, so tokens of two kinds cannot be compared.
        let place = place(name, TokenId([0; 16]));
        let found = cipher.fingerprint(Class::Secret, &place, value.as_bytes());
        TokenId(found.map_err(|error| unreadable(name, error))?.hash)
    } else {
        TokenId(rand::random())
    };
    let sealed = cipher.seal(Class::Secret, &place(name, token), value.as_bytes());
    let sealed = sealed.map_err(|error| unreadable(name, error))?;
    Ok((token, sealed.into()))
}
