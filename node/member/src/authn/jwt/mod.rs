//! JWTs: signed statements of an issuer about a subject.
//!
//! ```text
//!   text --split--> header, claims, signature      not verified yet; contains the issuer, which determines the keys
//!        --verify(keys, issuer configuration, now)--> subject, groups and validity
//! ```
//!
//! The checks have this order: format, algorithm (must be allowed for the issuer), signature, claims. A header that
//! contains keys or critical extensions is rejected. Times must be numbers, and two are required: the expiry (`exp`)
//! and the start (`nbf`, or `iat` if the issuer does not send `nbf`).
//!
//! Keys are fetched by [`super::issuers`]. Permissions are defined elsewhere.

mod json;
pub mod keys;
mod names;
#[cfg(test)]
mod tests;
mod user_info;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_store::access::trust::{Algorithm, Issuer, IssuerRules, unmet_claim};
use meridian_store::actor::OtherNames;
use serde_json::{Map, Value};

pub(super) use self::json::object;
use self::keys::{KID_BYTES_MAX, Keys};
pub use self::user_info::UserInfo;

/// Prefix of a JWT: `{"` in base64url.
pub const PREFIX: &[u8] = b"eyJ";
/// Maximum length of a JWT in bytes.
pub const BYTES_MAX: usize = 32 * 1024;
/// Maximum number of groups in a JWT.
pub const GROUPS_MAX: usize = 1_024;
/// Maximum length of the name of a subject or group in bytes.
pub const NAME_BYTES_MAX: usize = 256;
/// Maximum number of audiences in a JWT.
const AUDIENCES_MAX: usize = 64;
/// Headers that contain keys or change the signed content.
const REJECTED_HEADERS: [&str; 8] = ["crit", "jku", "jwk", "x5u", "x5c", "b64", "zip", "enc"];

/// The parts of a JWT. Not verified.
pub struct Jwt<'a> {
    /// The signature algorithm in the header.
    pub algorithm: Algorithm,
    /// The key id in the header.
    pub kid: Option<String>,
    claims: Map<String, Value>,
    signed: &'a [u8],
    signature: Vec<u8>,
}

/// The verified claims of a JWT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The subject, with the name that the issuer uses.
    pub name: Box<str>,
    /// Another name of the subject that people can read; may be empty.
    pub display_name: Box<str>,
    pub other_names: OtherNames,
    /// The groups, with the names that the issuer uses.
    pub groups: Vec<Box<str>>,
    /// The issuer knows groups and left them out, because there are too many for a token.
    pub groups_omitted: bool,
    /// Start of the validity, in seconds since the Unix epoch.
    pub from_s: u64,
    /// End of the validity, in seconds since the Unix epoch, without the allowed clock skew.
    pub until_s: u64,
}

/// Why a JWT was rejected. Only for the member's log and for administrators, never for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JwtError {
    /// Not a JWT, or a header that is not supported.
    Form,
    /// The algorithm is not allowed for the issuer.
    Algorithm,
    /// The signature is invalid, or the key is unknown.
    Signature,
    /// The issuer is not trusted.
    Issuer,
    /// The audience does not match.
    Audience,
    /// A time is missing or invalid.
    Times,
    /// The JWT has expired.
    Expired,
    /// The JWT is not valid yet.
    Early,
    /// The subject is missing or invalid.
    Name,
    /// The name is an e-mail address that the issuer has not verified.
    UnverifiedEmail,
    /// The groups are invalid.
    Groups,
    /// The JWT is valid for longer than the policy allows.
    Lifetime,
    /// A claim does not have a value that the rules of the issuer require.
    Required,
}

/// Whether a text has the form of a JWT.
pub fn looks_like_jwt(text: &[u8]) -> bool {
    let parts = text.split(|byte| *byte == b'.').count();
    text.starts_with(PREFIX) && parts == 3
}

impl<'a> Jwt<'a> {
    /// Parses a JWT. `None` if the format is invalid or the header is not supported.
    pub fn read(text: &'a [u8]) -> Option<Self> {
        if text.len() > BYTES_MAX {
            return None;
        }
        let dot = text.iter().rposition(|byte| *byte == b'.')?;
        let (signed, rest) = text.split_at_checked(dot)?;
        let signature = decode(rest.strip_prefix(b".")?)?;
        let mut parts = signed.split(|byte| *byte == b'.');
        let (header, claims, None) = (parts.next()?, parts.next()?, parts.next()) else {
            return None;
        };
        let header = object(&decode(header)?)?;
        if REJECTED_HEADERS.iter().any(|name| header.contains_key(*name)) {
            return None;
        }
        if let Some(kind) = header.get("typ") {
            let kind = kind.as_str()?.to_ascii_lowercase();
            if !matches!(&*kind, "jwt" | "jose" | "at+jwt" | "application/at+jwt") {
                return None;
            }
        }
        let algorithm = Algorithm::named(header.get("alg")?.as_str()?)?;
        let kid = match header.get("kid") {
            None => None,
            Some(kid) => Some(kid.as_str().filter(|kid| kid.len() <= KID_BYTES_MAX)?),
        };
        Some(Self {
            algorithm,
            kid: kid.map(str::to_owned),
            claims: object(&decode(claims)?)?,
            signed,
            signature,
        })
    }

    /// The issuer in the claims.
    pub fn issuer(&self) -> Option<&str> {
        self.claims.get("iss")?.as_str()
    }

    /// A claim with text. Not verified.
    pub fn text_claim(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str()
    }

    /// The texts, numbers and booleans of a claim, which may be a list. Not verified.
    pub fn values(&self, name: &str) -> Vec<String> {
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
            _ => None,
        };
        match self.claim(name) {
            Some(Value::Array(all)) => all.iter().filter_map(text).collect(),
            one => one.and_then(text).into_iter().collect(),
        }
    }

    /// The first claim that does not have a value that the rules require.
    pub fn unmet_claim<'r>(&self, rules: &'r IssuerRules) -> Option<&'r str> {
        unmet_claim(&rules.require, &|name| self.values(name))
    }

    /// The groups that the rules derive from the claims.
    pub fn derived_groups(&self, rules: &IssuerRules) -> Vec<Box<str>> {
        let values = |name: &str| self.values(name);
        let groups = rules.group_rules.iter().filter_map(|rule| rule.group_of(&values));
        groups.filter_map(|group| name_of(&group.into())).collect()
    }

    /// Whether the rules derive a group from a claim that the issuer has left out.
    pub fn omits_derived_groups(&self, rules: &IssuerRules) -> bool {
        let references = self.claims.get("_claim_names").and_then(Value::as_object);
        let mut claims =
            references.into_iter().flat_map(Map::keys).map(String::as_str).chain(["groups"]);
        claims.any(|claim| {
            self.omits_groups(claim) && rules.group_rules.iter().any(|rule| rule.uses(claim))
        })
    }

    /// When Kubernetes expects the token of a pod to be replaced, in seconds since the Unix epoch. For old programs that read it only
    /// once, `exp` is a year later.
    pub fn replaced_by_s(&self) -> Option<u64> {
        seconds(self.claim("kubernetes.io.warnafter")?)
    }

    /// Whether the JWT is intended for one of these audiences.
    pub fn is_for(&self, audiences: &[Box<str>]) -> bool {
        let is_expected = |value: &Value| {
            let claimed = value.as_str();
            audiences.iter().any(|audience| claimed == Some(&**audience))
        };
        match self.claims.get("aud") {
            Some(Value::Array(all)) => {
                let texts = all.iter().all(Value::is_string);
                texts && all.len() <= AUDIENCES_MAX && all.iter().any(is_expected)
            }
            Some(value) => is_expected(value),
            None => false,
        }
    }

    /// Verifies the JWT with the configuration and keys of an issuer.
    pub fn verify(&self, issuer: &Issuer, keys: &Keys, now_ms: u64) -> Result<Claims, JwtError> {
        if !issuer.algorithms.contains(&self.algorithm) {
            return Err(JwtError::Algorithm);
        }
        if !keys.verify(self.kid.as_deref(), self.algorithm, self.signed, &self.signature) {
            return Err(JwtError::Signature);
        }
        if self.issuer() != Some(&*issuer.issuer) {
            return Err(JwtError::Issuer);
        }
        if !self.is_for(&issuer.audiences) {
            return Err(JwtError::Audience);
        }
        let (from_s, until_s) = self.times().ok_or(JwtError::Times)?;
        let (now_s, skew) = (now_ms / 1000, u64::from(issuer.skew_seconds));
        if now_s >= until_s.saturating_add(skew) {
            return Err(JwtError::Expired);
        }
        if now_s.saturating_add(skew) < from_s {
            return Err(JwtError::Early);
        }
        let claim = if issuer.name_claim.is_empty() { "sub" } else { &issuer.name_claim };
        let name = self.claim(claim).and_then(name_of).ok_or(JwtError::Name)?;
        if claim == "email" && self.has_unverified_email() {
            return Err(JwtError::UnverifiedEmail);
        }
        let (display_name, other_names) = self.names(&name);
        Ok(Claims {
            display_name,
            other_names,
            name,
            groups: self.groups(&issuer.groups_claim).ok_or(JwtError::Groups)?,
            groups_omitted: self.omits_groups(&issuer.groups_claim),
            from_s,
            until_s,
        })
    }

    /// Returns start and end of the validity. All present times must be numbers, including those that are not needed.
    fn times(&self) -> Option<(u64, u64)> {
        let time = |name: &str| match self.claims.get(name) {
            None => Some(None),
            Some(value) => seconds(value).map(Some),
        };
        let (issued, from) = (time("iat")?, time("nbf")?);
        let until = time("exp")??;
        let from = from.or(issued)?;
        (from < until).then_some((from, until))
    }

    fn groups(&self, claim: &str) -> Option<Vec<Box<str>>> {
        if claim.is_empty() {
            return Some(vec![]);
        }
        match self.claim(claim) {
            None | Some(Value::Null) => Some(vec![]),
            Some(Value::Array(all)) if all.len() <= GROUPS_MAX => all.iter().map(name_of).collect(),
            Some(name @ Value::String(_)) => Some(vec![name_of(name)?]),
            Some(_) => None,
        }
    }

    /// Entra ID sends a reference instead of more than 200 groups (OpenID Connect Core 1.0, 5.6.2), or only the fact that there are
    /// some.
    fn omits_groups(&self, claim: &str) -> bool {
        if claim.is_empty() || self.claim(claim).is_some_and(|groups| !groups.is_null()) {
            return false;
        }
        let references = self.claims.get("_claim_names").and_then(Value::as_object);
        let has_groups = self.claims.get("hasgroups");
        references.is_some_and(|names| names.contains_key(claim)) || has_groups.is_some_and(is_true)
    }

    /// Returns a claim by its name, or by a path with dots, because some issuers nest claims.
    fn claim(&self, name: &str) -> Option<&Value> {
        member_at(&self.claims, name)
    }
}

/// Follows a path with dots. Names can contain dots themselves, as in `kubernetes.io.namespace`.
fn member_at<'v>(object: &'v Map<String, Value>, path: &str) -> Option<&'v Value> {
    object.get(path).or_else(|| {
        object.iter().find_map(|(name, value)| {
            let rest = path.strip_prefix(name.as_str())?.strip_prefix('.')?;
            member_at(value.as_object()?, rest)
        })
    })
}

/// Some issuers send booleans as texts.
fn is_true(value: &Value) -> bool {
    *value == true || value.as_str() == Some("true")
}

fn decode(part: &[u8]) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// Parses a `NumericDate` in seconds. A fraction is truncated.
fn seconds(value: &Value) -> Option<u64> {
    let Value::Number(number) = value else {
        return None;
    };
    const MAX: u64 = 1 << 40;
    let seconds = number.as_u64().or_else(|| {
        let real = number.as_f64()?;
        (0.0..MAX as f64).contains(&real).then_some(real as u64)
    })?;
    (seconds < MAX).then_some(seconds)
}

fn name_of(value: &Value) -> Option<Box<str>> {
    let name = value.as_str()?;
    let has_valid_length = !name.is_empty() && name.len() <= NAME_BYTES_MAX;
    (has_valid_length && !name.chars().any(char::is_control)).then(|| name.into())
}
