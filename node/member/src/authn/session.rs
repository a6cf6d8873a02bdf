//! Sessions: issued for credentials that are slow to verify or can be used only once.
//!
//! ```text
//!   mrs_   user with a password                 mrs_<tenant>_<expires, ms>_<generation>_<holder>.<HMAC-SHA256, hex>
//!   mrj_   subject of a JWT                          ------------ hexadecimal -------- base64url
//!   mrt_   API token, for the web console: the page never keeps the token itself
//!   mrb_   holder of break-glass shares
//!
//!   ..<holder>~<until, ms>~<random>.<HMAC>      a session of the web console or of `meridian login`, which ends with its sign-in
//! ```
//!
//! Sessions are signed with a key of the cluster, so all members can verify them without communication, even
//! immediately after their start. They are valid for [`TTL_MS`], as in etcd, or [`BREAK_GLASS_MS`]; after that, clients
//! request a new one. That of `meridian login` is valid until the end of the sign-in that has confirmed it.
//! As in etcd, a member extends the session of a password login while it is used ([`Lifetime`],
//! [`super::cache`]), because some of etcd's clients never log in again.
//!
//! A session contains the generation of the credential it was issued for. It becomes invalid when
//! the password changes, the user is deleted, the issuer configuration changes, or new shares are created.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac};
use meridian_store::access::key::SecretKey;
use meridian_store::access::sign_in::SignInId;
use meridian_store::actor::OtherNames;
use meridian_store::hex::hex;
use meridian_store::name::TenantId;
use sha2::Sha256;

use crate::settings::Settings;

/// Validity of a session in milliseconds.
pub const TTL_MS: u64 = 5 * 60 * 1000;
/// Validity of a break-glass session in milliseconds.
pub const BREAK_GLASS_MS: u64 = 60 * 60 * 1000;
/// Separator between the fields of the holder.
const SEPARATOR: char = '\n';
/// Marks the display name among the groups. Earlier versions take it for a group, which has no roles: names contain no control
/// characters.
const DISPLAY_NAME: char = '\t';
/// The same for the other names.
const ADDRESS: char = '\u{2}';
const ALIAS: char = '\u{3}';
/// Separator before the parts of a sign-in, which base64url does not contain.
const SIGN_IN_SEPARATOR: char = '~';

/// How long the session of a password login lasts. Sign-ins of the console have their own limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetime {
    /// The validity after the login and after each use, in milliseconds.
    pub idle_ms: u64,
    /// How far use can move the end beyond the signed one, in milliseconds.
    pub extension_ms: u64,
}

impl Lifetime {
    pub fn of(settings: &Settings) -> Self {
        let idle_ms = match settings.access.auth_token_ttl {
            0 => TTL_MS,
            seconds => seconds.saturating_mul(1_000),
        };
        let age_max_ms = settings.max_login_age().and_then(|age| age.as_millis().try_into().ok());
        let age_max_ms = age_max_ms.unwrap_or(u64::MAX);
        Self { idle_ms: idle_ms.min(age_max_ms), extension_ms: age_max_ms.saturating_sub(idle_ms) }
    }
}

/// A session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    pub tenant: TenantId,
    pub holder: Holder,
    /// Generation of the credential.
    pub generation: u64,
    /// When the session expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The sign-in of a browser for which it was issued.
    pub sign_in: Option<SignInId>,
}

/// The holder of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A user.
    User(String),
    /// The subject of a JWT.
    Jwt {
        /// `issuer|subject`
        name: String,
        /// The name for people to read; may be empty.
        display_name: String,
        other_names: OtherNames,
        /// Groups, each as `issuer|group`.
        groups: Vec<String>,
        /// When the JWT expires, in milliseconds since the Unix epoch.
        until_ms: u64,
    },
    /// An API token, with its public id.
    Token(String),
    /// The holder of break-glass shares, with a random id.
    BreakGlass(String),
}

impl Holder {
    /// The prefix of sessions of this kind.
    pub(crate) fn prefix(&self) -> &'static str {
        match self {
            Self::User(_) => "mrs_",
            Self::Jwt { .. } => "mrj_",
            Self::Token(_) => "mrt_",
            Self::BreakGlass(_) => "mrb_",
        }
    }

    pub(crate) fn encode(&self) -> String {
        match self {
            Self::User(name) | Self::Token(name) | Self::BreakGlass(name) => name.clone(),
            Self::Jwt { name, display_name, other_names, groups, until_ms } => {
                let mut text = format!("{until_ms:x}{SEPARATOR}{name}");
                if !display_name.is_empty() {
                    text.extend([SEPARATOR, DISPLAY_NAME]);
                    text.push_str(display_name);
                }
                let addresses = other_names.addresses.iter().map(|name| (ADDRESS, name));
                for (mark, name) in
                    addresses.chain(other_names.aliases.iter().map(|name| (ALIAS, name)))
                {
                    text.extend([SEPARATOR, mark]);
                    text.push_str(name);
                }
                for group in groups {
                    text.push(SEPARATOR);
                    text.push_str(group);
                }
                text
            }
        }
    }

    /// Parses a holder. `kind` is the prefix without its underscore.
    pub(crate) fn decode(kind: &str, text: String) -> Option<Self> {
        match kind {
            "mrs" => Some(Self::User(text)),
            "mrt" => Some(Self::Token(text)),
            "mrb" => Some(Self::BreakGlass(text)),
            "mrj" => {
                let mut parts = text.split(SEPARATOR).peekable();
                let until_ms = u64::from_str_radix(parts.next()?, 16).ok()?;
                let name = parts.next()?.to_owned();
                let mut marked = |mark: char| -> Vec<Box<str>> {
                    let next = || parts.next_if(|part| part.starts_with(mark))?.strip_prefix(mark);
                    std::iter::from_fn(next).map(Into::into).collect()
                };
                let display_name = marked(DISPLAY_NAME).concat();
                let other_names = OtherNames { addresses: marked(ADDRESS), aliases: marked(ALIAS) };
                let groups = parts.map(str::to_owned).collect();
                Some(Self::Jwt { name, display_name, other_names, groups, until_ms })
            }
            _ => None,
        }
    }
}

/// Whether a text has the prefix of a session.
pub fn has_prefix(text: &[u8]) -> bool {
    matches!(text.first_chunk::<4>(), Some(b"mrs_" | b"mrj_" | b"mrt_" | b"mrb_"))
}

/// Encodes and signs a session.
pub fn write(key: &SecretKey, session: &Session) -> String {
    let Session { tenant, holder, generation, expires_ms, sign_in } = session;
    let holder_text = URL_SAFE_NO_PAD.encode(holder.encode());
    let (begins, tenant) = (holder.prefix(), tenant.0);
    let sign_in = sign_in.map_or_else(String::new, |SignInId { until_ms, random }| {
        format!("{SIGN_IN_SEPARATOR}{until_ms:x}{SIGN_IN_SEPARATOR}{random:x}")
    });
    let mut text =
        format!("{begins}{tenant:x}_{expires_ms:x}_{generation:x}_{holder_text}{sign_in}");
    let signature = signer(key, text.as_bytes()).finalize().into_bytes();
    text.push('.');
    text.push_str(&hex(signature));
    text
}

/// Decodes a session. `None` if the signature is invalid or the session has expired.
pub fn read(key: &SecretKey, text: &[u8], now_ms: u64) -> Option<Session> {
    let dot = text.iter().rposition(|byte| *byte == b'.')?;
    let (head, rest) = text.split_at_checked(dot)?;
    let signature = from_hex::<32>(rest.strip_prefix(b".")?)?;
    // The comparison takes constant time.
    signer(key, head).verify_slice(&signature).ok()?;
    let mut parts = std::str::from_utf8(head).ok()?.splitn(5, '_');
    let kind = parts.next()?;
    let tenant = u32::from_str_radix(parts.next()?, 16).ok()?;
    let expires_ms = u64::from_str_radix(parts.next()?, 16).ok()?;
    let generation = u64::from_str_radix(parts.next()?, 16).ok()?;
    let mut last = parts.next()?.split(SIGN_IN_SEPARATOR);
    let holder = URL_SAFE_NO_PAD.decode(last.next()?).ok()?;
    let sign_in = match last.next() {
        None => None,
        Some(until) => Some(SignInId {
            until_ms: u64::from_str_radix(until, 16).ok()?,
            random: u64::from_str_radix(last.next()?, 16).ok()?,
        }),
    };
    let session = Session {
        tenant: TenantId(tenant),
        holder: Holder::decode(kind, String::from_utf8(holder).ok()?)?,
        generation,
        expires_ms,
        sign_in,
    };
    (now_ms < expires_ms).then_some(session)
}

/// Returns the tenant in the text of a session. Not verified.
pub fn claimed_tenant(text: &[u8]) -> Option<TenantId> {
    let text = std::str::from_utf8(text).ok()?;
    let tenant = text.split('_').nth(1)?;
    u32::from_str_radix(tenant, 16).ok().map(TenantId)
}

/// Returns an HMAC of a text, as used for signatures.
pub(super) fn signer(key: &SecretKey, text: &[u8]) -> Hmac<Sha256> {
    let mut mac = hmac(key);
    mac.update(text);
    mac
}

/// Returns an HMAC with this key.
pub(super) fn hmac(key: &SecretKey) -> Hmac<Sha256> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of every length")]
    Hmac::new_from_slice(&key.0).expect("a key of 32 bytes")
}

/// Decodes exactly `N` bytes from lower-case hexadecimal digits.
pub(super) fn from_hex<const N: usize>(digits: &[u8]) -> Option<[u8; N]> {
    let (pairs, []) = digits.as_chunks::<2>() else {
        return None;
    };
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let bytes = pairs
        .iter()
        .map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?))
        .collect::<Option<Vec<u8>>>()?;
    bytes.try_into().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    fn session() -> Session {
        Session {
            tenant: TenantId(7),
            holder: Holder::User("al_i.ce".into()),
            generation: 41,
            expires_ms: 1_000,
            sign_in: None,
        }
    }

    #[test]
    fn every_session_holder_is_unchanged_after_encoding_and_decoding() {
        let key = SecretKey([9; 32]);
        let jwt = |display_name: &str, groups: &[&str]| Holder::Jwt {
            display_name: display_name.into(),
            other_names: OtherNames {
                addresses: groups.iter().map(|group| format!("{group}@e").into()).collect(),
                aliases: display_name.split_whitespace().map(Into::into).collect(),
            },
            name: "idp|a_b.c".into(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            until_ms: u64::MAX,
        };
        let holders = [
            Holder::User(String::new()),
            Holder::BreakGlass("ab12".into()),
            Holder::Token("7-00000000000000ab".into()),
            jwt("", &[]),
            jwt("Ann B.", &[]),
            jwt("idp|admins", &["idp|x"]),
            jwt("", &["idp|x", "idp|y z"]),
        ];
        let sign_in = SignInId { until_ms: 2_000, random: u64::MAX };
        let each = holders.map(|holder| [(holder.clone(), None), (holder, Some(sign_in))]);
        for (holder, sign_in) in each.into_iter().flatten() {
            let session = Session { holder, sign_in, ..session() };
            let text = write(&key, &session);
            assert!(has_prefix(text.as_bytes()));
            assert_eq!(read(&key, text.as_bytes(), 0), Some(session));
        }
        let text = write(&key, &session()).replace("mrs_", "mrb_");
        assert_eq!(read(&key, text.as_bytes(), 0), None);
    }

    #[test]
    fn a_session_is_valid_until_it_expires() {
        let key = SecretKey([9; 32]);
        let text = write(&key, &session());
        assert_eq!(read(&key, text.as_bytes(), 999), Some(session()));
        assert_eq!(read(&key, text.as_bytes(), 1_000), None);
        assert_eq!(read(&SecretKey([8; 32]), text.as_bytes(), 999), None);
        assert_eq!(claimed_tenant(text.as_bytes()), Some(TenantId(7)));
    }

    #[test]
    fn a_changed_session_token_is_rejected() {
        let key = SecretKey([9; 32]);
        let text = write(&key, &session()).into_bytes();
        for at in 0..text.len() {
            for flip in [1, 0x20, 0x80] {
                let mut other = text.clone();
                other[at] ^= flip;
                assert_eq!(read(&key, &other, 0), None, "byte {at} by {flip}");
            }
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_rejected_without_panic(text in any::<Vec<u8>>()) {
            prop_assert_eq!(read(&SecretKey([0; 32]), &text, 0), None);
            let _ = claimed_tenant(&text);
        }
    }
}
