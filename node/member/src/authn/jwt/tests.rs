//! Tests JWTs with the vectors of the RFCs and with generated keys.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair as RsaKeyPair, KeySize};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256,
};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

const NOW_S: u64 = 1_800_000_000;
const NOW_MS: u64 = NOW_S * 1000;

fn b64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// A test issuer with a key of each type.
struct Authority {
    ed: Ed25519KeyPair,
    ec: EcdsaKeyPair,
    rsa: RsaKeyPair,
}

impl Authority {
    fn new() -> Self {
        Self {
            ed: Ed25519KeyPair::generate().unwrap(),
            ec: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap(),
            rsa: RsaKeyPair::generate(KeySize::Rsa2048).unwrap(),
        }
    }

    fn set(&self) -> Value {
        let point = self.ec.public_key().as_ref();
        // DER sequence of two integers: 256 bytes after a zero byte, and 65537.
        let rsa = self.rsa.public_key().as_ref();
        let (n, e) = (&rsa[9..265], &rsa[267..]);
        json!({"keys": [
            {"kty": "OKP", "crv": "Ed25519", "kid": "ed", "x": b64(self.ed.public_key())},
            {"kty": "EC", "crv": "P-256", "kid": "ec", "use": "sig", "alg": "ES256",
             "x": b64(&point[1..33]), "y": b64(&point[33..])},
            {"kty": "RSA", "kid": "rsa", "key_ops": ["verify"], "n": b64(n), "e": b64(e)},
            {"kty": "oct", "kid": "shared", "k": b64("a secret everybody could know")},
            {"kty": "EC", "crv": "P-384", "kid": "other", "x": "AA", "y": "AA"},
        ]})
    }

    fn keys(&self) -> Keys {
        Keys::read(self.set().to_string().as_bytes()).unwrap()
    }

    fn sign(&self, header: &str, claims: &str, kind: &str) -> String {
        let text = format!("{}.{}", b64(header), b64(claims));
        let random = SystemRandom::new();
        let signature = match kind {
            "ed" => self.ed.sign(text.as_bytes()).as_ref().to_vec(),
            "ec" => {
                let signed = self.ec.sign(&random, text.as_bytes()).unwrap();
                signed.as_ref().to_vec()
            }
            _ => {
                let mut signature = vec![0; self.rsa.public_modulus_len()];
                self.rsa.sign(&RSA_PKCS1_SHA256, &random, text.as_bytes(), &mut signature).unwrap();
                signature
            }
        };
        format!("{text}.{}", b64(signature))
    }

    fn ed(&self, claims: &Value) -> String {
        let header = r#"{"alg":"EdDSA","kid":"ed"}"#;
        self.sign(header, &claims.to_string(), "ed")
    }
}

fn issuer() -> Issuer {
    Issuer {
        name: "idp".into(),
        issuer: "https://idp.example".into(),
        audiences: vec!["meridian".into()],
        algorithms: Algorithm::ALL.to_vec(),
        groups_claim: "groups".into(),
        ..Issuer::default()
    }
}

fn claims() -> Value {
    json!({
        "iss": "https://idp.example",
        "aud": "meridian",
        "sub": "ann",
        "nbf": NOW_S - 500,
        "exp": NOW_S + 600,
    })
}

fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims
}

fn without(name: &str) -> Value {
    let mut claims = claims();
    claims.as_object_mut().unwrap().remove(name);
    claims
}

fn verify(text: &str, issuer: &Issuer, keys: &Keys) -> Result<Claims, JwtError> {
    let jwt = Jwt::read(text.as_bytes()).ok_or(JwtError::Form)?;
    jwt.verify(issuer, keys, NOW_MS)
}

#[test]
fn an_address_that_the_issuer_has_not_verified_is_no_name() {
    let authority = Authority::new();
    let keys = authority.keys();
    let by_email = Issuer { name_claim: "email".into(), ..issuer() };
    let name = |issuer: &Issuer, verified: Option<Value>| {
        let mut claims = with("email", json!("ann@example.com"));
        if let Some(verified) = verified {
            claims["email_verified"] = verified;
        }
        verify(&authority.ed(&claims), issuer, &keys).map(|claims| claims.name)
    };
    for verified in [None, Some(json!(true)), Some(json!("true"))] {
        assert_eq!(name(&by_email, verified), Ok("ann@example.com".into()));
    }
    for verified in [json!(false), json!("false"), json!(null), json!(1)] {
        assert_eq!(name(&by_email, Some(verified.clone())), Err(JwtError::UnverifiedEmail));
        assert_eq!(name(&issuer(), Some(verified)), Ok("ann".into()));
    }
}

#[test]
fn the_display_name_is_a_verified_address_or_else_the_name() {
    let authority = Authority::new();
    let shown = |claims: &Value| {
        verify(&authority.ed(claims), &issuer(), &authority.keys()).unwrap().display_name
    };
    assert_eq!(&*shown(&claims()), "");
    assert_eq!(&*shown(&with("name", json!("Ann\nB."))), "");
    let mut claims = with("name", json!("Ann B."));
    claims["email"] = json!("ann@example.com");
    assert_eq!(&*shown(&claims), "ann@example.com");
    claims["email_verified"] = json!(false);
    assert_eq!(&*shown(&claims), "Ann B.");
}

#[test]
fn only_the_signatures_of_the_rfc_examples_are_valid() {
    const CLAIMS: &str = "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFt\
                          cGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
    // RFC 7515 A.2, A.3; RFC 8037 A.4.
    let rs256 = (
        Algorithm::Rs256,
        r#"{"kty":"RSA","n":"ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ","e":"AQAB"}"#,
        format!("eyJhbGciOiJSUzI1NiJ9.{CLAIMS}"),
        "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw",
    );
    let es256 = (
        Algorithm::Es256,
        r#"{"kty":"EC","crv":"P-256","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"}"#,
        format!("eyJhbGciOiJFUzI1NiJ9.{CLAIMS}"),
        "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q",
    );
    let eddsa = (
        Algorithm::EdDsa,
        r#"{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}"#,
        "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc".to_owned(),
        "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg",
    );
    for (algorithm, key, message, signature) in [rs256, es256, eddsa] {
        let keys = Keys::read(format!(r#"{{"keys":[{key}]}}"#).as_bytes()).unwrap();
        let signature = decode(signature.as_bytes()).unwrap();
        assert!(keys.verify(None, algorithm, message.as_bytes(), &signature), "{algorithm:?}");
        for other in Algorithm::ALL.into_iter().filter(|other| *other != algorithm) {
            assert!(!keys.verify(None, other, message.as_bytes(), &signature));
        }
        for at in 0..signature.len() {
            let mut changed = signature.clone();
            changed[at] ^= 1;
            assert!(!keys.verify(None, algorithm, message.as_bytes(), &changed), "{at}");
        }
        // CVE-2022-21449: Java accepted ES256 signatures that consist of zeros.
        let zeros = vec![0; signature.len()];
        assert!(!keys.verify(None, algorithm, message.as_bytes(), &zeros));
        assert!(!keys.verify(None, algorithm, message.as_bytes(), &[]));
    }
}

#[test]
fn only_algorithms_of_the_issuer_are_accepted() {
    let authority = Authority::new();
    let keys = authority.keys();
    let kinds = [("RS256", "rsa"), ("ES256", "ec"), ("EdDSA", "ed")];
    for (name, kind) in kinds {
        let header = json!({"alg": name, "kid": kind, "typ": "JWT"}).to_string();
        let text = authority.sign(&header, &claims().to_string(), kind);
        let subject = verify(&text, &issuer(), &keys).unwrap();
        assert_eq!(&*subject.name, "ann");
        let mut strict = issuer();
        strict.algorithms.retain(|algorithm| algorithm.name() != name);
        assert_eq!(verify(&text, &strict, &keys), Err(JwtError::Algorithm));
        // A valid signature with the name of another algorithm and another key id.
        for (other, kid) in kinds.into_iter().filter(|(other, _)| *other != name) {
            let header = json!({"alg": other, "kid": kid}).to_string();
            let text = authority.sign(&header, &claims().to_string(), kind);
            assert_eq!(
                verify(&text, &issuer(), &keys),
                Err(JwtError::Signature),
                "{name} as {other}"
            );
        }
    }
    // RFC 9864 names the curve. The algorithm is the same, so an issuer that allows one of the names may use both.
    let header = json!({"alg": "Ed25519", "kid": "ed"}).to_string();
    let text = authority.sign(&header, &claims().to_string(), "ed");
    assert!(verify(&text, &issuer(), &keys).is_ok());
    let header = json!({"alg": "EdDSA"}).to_string();
    let text = authority.sign(&header, &claims().to_string(), "ed");
    assert!(verify(&text, &issuer(), &keys).is_ok(), "without the id of a key");
    assert_eq!(verify(&text, &issuer(), &Authority::new().keys()), Err(JwtError::Signature));
}

#[test]
fn unsafe_jwt_headers_are_rejected() {
    let authority = Authority::new();
    let keys = authority.keys();
    for header in [
        r#"{"alg":"none"}"#,
        r#"{"alg":"None","kid":"ed"}"#,
        r#"{"alg":"HS256","kid":"shared"}"#,
        r#"{"alg":"HS256","kid":"rsa"}"#,
        r#"{"alg":"RS1","kid":"rsa"}"#,
        r#"{"alg":"PS256","kid":"rsa"}"#,
        r#"{"alg":"eddsa","kid":"ed"}"#,
        r#"{"alg":["EdDSA"],"kid":"ed"}"#,
        r#"{"alg":"EdDSA","alg":"EdDSA","kid":"ed"}"#,
        r#"{"kid":"ed"}"#,
        r#"{"alg":"EdDSA","kid":7}"#,
        r#"{"alg":"EdDSA","kid":"ed","crit":["exp"]}"#,
        r#"{"alg":"EdDSA","kid":"ed","crit":[]}"#,
        r#"{"alg":"EdDSA","kid":"ed","jku":"https://evil.example/keys"}"#,
        r#"{"alg":"EdDSA","kid":"ed","x5u":"https://evil.example/cert"}"#,
        r#"{"alg":"EdDSA","kid":"ed","jwk":{"kty":"OKP"}}"#,
        r#"{"alg":"EdDSA","kid":"ed","x5c":["AA"]}"#,
        r#"{"alg":"EdDSA","kid":"ed","b64":false}"#,
        r#"{"alg":"EdDSA","kid":"ed","zip":"DEF"}"#,
        r#"{"alg":"EdDSA","kid":"ed","typ":"JWE"}"#,
        r#"{"alg":"EdDSA","kid":"ed"} x"#,
        "[]",
        "",
    ] {
        let text = authority.sign(header, &claims().to_string(), "ed");
        assert_eq!(verify(&text, &issuer(), &keys), Err(JwtError::Form), "{header}");
    }
    let unsigned = format!("{}.{}.", b64(r#"{"alg":"none"}"#), b64(claims().to_string()));
    assert_eq!(verify(&unsigned, &issuer(), &keys), Err(JwtError::Form));
    let header = json!({"alg": "EdDSA", "kid": "k".repeat(KID_BYTES_MAX + 1)}).to_string();
    let text = authority.sign(&header, &claims().to_string(), "ed");
    assert_eq!(verify(&text, &issuer(), &keys), Err(JwtError::Form));
}

#[test]
fn invalid_claims_are_rejected_with_their_reason() {
    let authority = Authority::new();
    let keys = authority.keys();
    let skew = u64::from(issuer().skew_seconds);
    let cases = [
        (with("iss", json!("https://idp.example/")), JwtError::Issuer),
        (with("iss", json!(["https://idp.example"])), JwtError::Issuer),
        (without("iss"), JwtError::Issuer),
        (with("aud", json!("another")), JwtError::Audience),
        (with("aud", json!("meridian ")), JwtError::Audience),
        (with("aud", json!([])), JwtError::Audience),
        (with("aud", json!(["meridian", 7])), JwtError::Audience),
        (with("aud", json!({"meridian": true})), JwtError::Audience),
        (without("aud"), JwtError::Audience),
        (without("exp"), JwtError::Times),
        (without("nbf"), JwtError::Times),
        (with("exp", json!((NOW_S + 600).to_string())), JwtError::Times),
        (with("exp", Value::Null), JwtError::Times),
        (with("exp", json!(-1)), JwtError::Times),
        (with("exp", json!(1e300)), JwtError::Times),
        (with("exp", json!(u64::MAX)), JwtError::Times),
        (with("nbf", json!("now")), JwtError::Times),
        (with("nbf", json!(NOW_S + 600)), JwtError::Times),
        (with("iat", json!("yesterday")), JwtError::Times),
        (with("exp", json!(NOW_S - skew)), JwtError::Expired),
        (with("nbf", json!(NOW_S + skew + 1)), JwtError::Early),
        (without("sub"), JwtError::Name),
        (with("sub", json!("")), JwtError::Name),
        (with("sub", json!(7)), JwtError::Name),
        (with("sub", json!("a\nb")), JwtError::Name),
        (with("sub", json!("a".repeat(NAME_BYTES_MAX + 1))), JwtError::Name),
        (with("groups", json!({"dev": true})), JwtError::Groups),
        (with("groups", json!(["dev", 7])), JwtError::Groups),
        (with("groups", json!(vec!["dev"; GROUPS_MAX + 1])), JwtError::Groups),
    ];
    for (claims, problem) in cases {
        assert_eq!(verify(&authority.ed(&claims), &issuer(), &keys), Err(problem), "{claims}");
    }
    // Duplicate claims are rejected, because parsers may disagree about their value.
    let twice = claims().to_string().replace('}', r#","sub":"root"}"#);
    let text = authority.sign(r#"{"alg":"EdDSA","kid":"ed"}"#, &twice, "ed");
    assert_eq!(verify(&text, &issuer(), &keys), Err(JwtError::Form));
}

#[test]
fn valid_claims_are_accepted_in_all_forms() {
    let authority = Authority::new();
    let keys = authority.keys();
    let skew = u64::from(issuer().skew_seconds);
    for claims in [
        with("aud", json!(["other", "meridian"])),
        with("exp", json!(NOW_S - skew + 1)),
        with("nbf", json!(NOW_S + skew)),
        with("exp", json!(NOW_S as f64 + 600.5)),
        with("groups", json!("dev")),
        with("scope", json!({"anything": [1, null]})),
    ] {
        let proven = verify(&authority.ed(&claims), &issuer(), &keys);
        assert!(proven.is_ok(), "{claims}: {proven:?}");
    }
    // If an issuer does not send `nbf`, the validity starts at `iat`.
    let mut issued = without("nbf");
    issued["iat"] = json!(NOW_S - 5);
    let subject = verify(&authority.ed(&issued), &issuer(), &keys).unwrap();
    assert_eq!((subject.from_s, subject.until_s), (NOW_S - 5, NOW_S + 600));
    let mut nested = with("realm_access", json!({"roles": ["dev", "ops"]}));
    nested["email"] = json!("ann@example.org");
    let mut other = issuer();
    other.groups_claim = "realm_access.roles".into();
    other.name_claim = "email".into();
    let subject = verify(&authority.ed(&nested), &other, &keys).unwrap();
    assert_eq!(&*subject.name, "ann@example.org");
    assert_eq!(subject.groups, ["dev".into(), "ops".into()]);
}

#[test]
fn groups_that_do_not_fit_into_a_token_are_noticed() {
    let authority = Authority::new();
    let keys = authority.keys();
    let omitted = |claims: Value| {
        let mut claims = claims;
        claims.as_object_mut().unwrap().remove("groups");
        let found = verify(&authority.ed(&claims), &issuer(), &keys).unwrap();
        assert!(found.groups.is_empty());
        found.groups_omitted
    };
    assert!(omitted(with("_claim_names", json!({"groups": "src1"}))));
    assert!(omitted(with("hasgroups", json!(true))) && omitted(with("hasgroups", json!("true"))));
    assert!(!omitted(with("_claim_names", json!({"address": "src1"}))));
    assert!(!omitted(with("hasgroups", json!(false))));
    assert!(!omitted(claims()));
}

#[test]
fn keys_and_tokens_of_spiffe_are_accepted() {
    let mut set = Authority::new().set();
    set["keys"][1]["use"] = json!("jwt-svid");
    let keys = Keys::read(set.to_string().as_bytes()).unwrap();
    assert!(keys.has(Some("ec"), Algorithm::Es256));
    for (kind, is_accepted) in [("JOSE", true), ("JWT", true), ("dpop+jwt", false)] {
        let part = |value: Value| b64(value.to_string());
        let head = part(json!({"alg": "ES256", "typ": kind}));
        let token = format!("{head}.{}.{}", part(json!({})), b64([0; 64]));
        assert_eq!(Jwt::read(token.as_bytes()).is_some(), is_accepted, "{kind}");
    }
}

#[test]
fn an_invalid_key_set_is_rejected_as_a_whole() {
    let set = Authority::new().set();
    let read = |set: &Value| Keys::read(set.to_string().as_bytes());
    let keys = read(&set).unwrap();
    assert!(keys.has(Some("ec"), Algorithm::Es256) && !keys.has(Some("ec"), Algorithm::EdDsa));
    assert!(!keys.has(Some("shared"), Algorithm::Rs256));
    let mut twice = set.clone();
    let first = twice["keys"][0].clone();
    twice["keys"].as_array_mut().unwrap().push(first);
    assert!(read(&twice).is_none());
    let many = json!({"keys": vec![json!({"kty": "oct"}); keys::KEYS_MAX + 1]});
    assert!(read(&many).is_none());
    assert!(read(&json!({})).is_none() && read(&json!({"keys": [7]})).is_none());
    let without_a_key = |change: fn(&mut Value)| {
        let mut set = set.clone();
        change(&mut set["keys"]);
        read(&set).unwrap()
    };
    let encrypts = without_a_key(|keys| keys[1]["use"] = json!("enc"));
    assert!(!encrypts.has(None, Algorithm::Es256));
    for (name, is_accepted) in [("EdDSA", true), ("Ed25519", true), ("Ed448", false)] {
        let mut set = set.clone();
        set["keys"][0]["alg"] = json!(name);
        let keys = read(&set).unwrap();
        assert_eq!(keys.has(Some("ed"), Algorithm::EdDsa), is_accepted, "{name}");
    }
    let other = without_a_key(|keys| keys[1]["alg"] = json!("RS256"));
    assert!(!other.has(None, Algorithm::Es256));
    let signs = without_a_key(|keys| keys[2]["key_ops"] = json!(["sign"]));
    assert!(!signs.has(None, Algorithm::Rs256));
    let small = without_a_key(|keys| keys[2]["n"] = json!(b64([0xff; 128])));
    assert!(!small.has(None, Algorithm::Rs256));
    let short = without_a_key(|keys| keys[0]["x"] = json!("AAAA"));
    assert!(!short.has(None, Algorithm::EdDsa));
}

#[test]
fn a_changed_jwt_is_rejected() {
    let authority = Authority::new();
    let keys = authority.keys();
    let text = authority.ed(&claims());
    assert!(looks_like_jwt(text.as_bytes()));
    for at in 0..text.len() {
        let mut bytes = text.clone().into_bytes();
        bytes[at] ^= 1;
        let proven = Jwt::read(&bytes).map(|jwt| jwt.verify(&issuer(), &keys, NOW_MS));
        assert!(!matches!(proven, Some(Ok(_))), "byte {at}");
    }
    let padded = format!("{text}=");
    assert!(Jwt::read(padded.as_bytes()).is_none());
    let large = authority.ed(&with("x", json!("a".repeat(BYTES_MAX))));
    assert!(Jwt::read(large.as_bytes()).is_none());
}

proptest! {
    #[test]
    fn invalid_data_is_not_a_jwt_and_causes_no_panic(bytes in any::<Vec<u8>>(), text in "[a-zA-Z0-9_.-]{0,80}") {
        prop_assert!(Jwt::read(&bytes).is_none());
        let _ = Jwt::read(text.as_bytes());
        let _ = Keys::read(&bytes);
        let _ = looks_like_jwt(&bytes);
    }
}
