//! Buckets of S3-compatible storage.
//!
//! Credentials have the format of `~/.aws/credentials`, so that tools which renew them can write the file:
//!
//! ```text
//!   [default]
//!   aws_access_key_id = ...
//!   aws_secret_access_key = ...
//!   aws_session_token = ...          optional
//! ```
//!
//! Instead of keys, the profile can name a [role](super::role), or a `credential_source`: that of
//! the [machine](super::machine), or `Environment` for keys or a role in Amazon's usual variables.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AwsCredential, Checksum};
use object_store::{ObjectStore, StaticCredentialProvider};

use super::credentials::{FileCredentials, variable};
use super::role::{Role, TokenService, amazon_domain};
use super::transport::{Transport, is_endpoint};
use super::{Bucket, machine};

const PROFILE: &str = "default";

/// The content of the file with the credentials.
enum Profile {
    Keys(AwsCredential),
    Role(Role),
    Instance { endpoint: Option<String> },
    Container,
}

/// Creates the client. Sends no request.
pub(super) fn open(
    bucket: &Bucket,
    file: &Path,
    transport: Transport,
) -> Result<Arc<dyn ObjectStore>, String> {
    // Part of each signature. Storage without regions accepts this one.
    let region = if bucket.region.is_empty() { "us-east-1" } else { &bucket.region };
    let endpoint = endpoint(bucket);
    if !is_endpoint(&format!("{endpoint}/{}/{region}", bucket.name)) {
        return Err(
            "its name, region or endpoint is not valid; an endpoint has the form https://HOST"
                .into(),
        );
    }

    let builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        .with_region(region)
        .with_endpoint(endpoint)
        .with_credentials(Arc::new(file_credentials(
            file,
            TokenService::new(bucket, transport.clone()),
        )))
        // The storage rejects what was damaged on the way.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_retry(transport.retry())
        .with_http_connector(transport);
    Ok(Arc::new(builder.build().map_err(|error| error.to_string())?))
}

/// A location can select plain HTTP: content is encrypted, and requests are signed.
fn endpoint(bucket: &Bucket) -> String {
    if bucket.endpoint.is_empty() {
        return format!("https://s3.{}.{}", bucket.region, amazon_domain(&bucket.region));
    }
    bucket.endpoint.clone()
}

fn file_credentials(file: &Path, service: TokenService) -> FileCredentials<AwsCredential> {
    FileCredentials::new(file, move |text| match parse(text)? {
        Profile::Role(role) => service.credentials(role),
        Profile::Instance { endpoint } => machine::instance(endpoint, &service.transport),
        Profile::Container => machine::container(&service.transport),
        Profile::Keys(keys) => Ok(Arc::new(StaticCredentialProvider::new(keys))),
    })
}

fn parse(text: &str) -> Result<Profile, &'static str> {
    let mut values = BTreeMap::new();
    let mut profile = "";
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[') {
            profile = name.strip_suffix(']').ok_or("the name of a profile lacks its `]`")?.trim();
        } else if profile == PROFILE
            && !line.starts_with('#')
            && let Some((name, value)) = line.split_once('=')
        {
            values.insert(name.trim(), value.trim());
        }
    }
    let value = |name: &str| {
        values.get(name).filter(|value| !value.is_empty()).map(|value| (*value).to_owned())
    };
    if let Some(profile) = keys_or_role(&value)? {
        return Ok(profile);
    }

    match value("credential_source").as_deref() {
        Some(_) if value("role_arn").is_some() => {
            Err("role_arn cannot be combined with credential_source: give the source itself access")
        }
        Some("Ec2InstanceMetadata") => {
            Ok(Profile::Instance { endpoint: value("ec2_metadata_service_endpoint") })
        }
        Some("EcsContainer") => Ok(Profile::Container),
        Some("Environment") => {
            let of_process = |name: &str| match name {
                "sts_endpoint" => value(name).or_else(|| variable("AWS_ENDPOINT_URL_STS")),
                _ => variable(&format!("AWS_{}", name.trim_start_matches("aws_").to_uppercase())),
            };
            keys_or_role(&of_process)?.ok_or(
                "Environment needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                 AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE",
            )
        }
        Some(_) => {
            Err("credential_source must be Ec2InstanceMetadata, EcsContainer or Environment")
        }
        None => Err("the profile `default` needs aws_access_key_id and aws_secret_access_key, or \
             role_arn and web_identity_token_file, or credential_source"),
    }
}

fn keys_or_role(value: &dyn Fn(&str) -> Option<String>) -> Result<Option<Profile>, &'static str> {
    let keys = value("aws_access_key_id").zip(value("aws_secret_access_key"));
    match (keys, value("role_arn").zip(value("web_identity_token_file"))) {
        (Some((key_id, secret_key)), None) => {
            let token = value("aws_session_token");
            Ok(Some(Profile::Keys(AwsCredential { key_id, secret_key, token })))
        }
        (None, Some((arn, token_file))) => {
            let (session, endpoint) = (value("role_session_name"), value("sts_endpoint"));
            Ok(Some(Profile::Role(Role { arn, token_file, session, endpoint })))
        }
        (Some(_), Some(_)) => Err("the profile `default` has both keys and a role: remove one"),
        (None, None) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt;

    use object_store::CredentialProvider as _;

    use super::*;

    /// For storage that is not Amazon's, so there is no default service for tokens.
    fn credentials(path: &Path) -> FileCredentials<AwsCredential> {
        let bucket = Bucket { endpoint: "http://127.0.0.1:1".into(), ..Bucket::default() };
        file_credentials(path, TokenService::new(&bucket, Transport::new(None, 0).unwrap()))
    }

    #[test]
    fn regions_in_china_have_another_domain() {
        let of = |region: &str| endpoint(&Bucket { region: region.into(), ..Bucket::default() });
        assert_eq!(of("eu-west-1"), "https://s3.eu-west-1.amazonaws.com");
        assert_eq!(of("cn-north-1"), "https://s3.cn-north-1.amazonaws.com.cn");
    }

    fn file(key: &str) -> String {
        format!(
            "# a comment\n[other]\naws_access_key_id = no\n[default]\nregion = x\naws_access_key_id = {key}\naws_secret_access_key=hidden=\n"
        )
    }

    fn write(path: &Path, text: &str, mode: u32) {
        let new = path.with_extension("new");
        std::fs::write(&new, text).unwrap();
        std::fs::set_permissions(&new, std::fs::Permissions::from_mode(mode)).unwrap();
        std::fs::rename(&new, path).unwrap();
    }

    #[tokio::test]
    async fn a_changed_file_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        let credentials = credentials(&path);
        assert!(credentials.load().is_err());
        write(&path, &file("one"), 0o600);
        let one = credentials.get_credential().await.unwrap();
        assert_eq!((one.key_id.as_str(), one.secret_key.as_str()), ("one", "hidden="));
        assert!(Arc::ptr_eq(&one, &credentials.get_credential().await.unwrap()));
        write(&path, &file("two"), 0o640);
        assert_eq!(credentials.get_credential().await.unwrap().key_id, "two");
    }

    #[test]
    fn unsuitable_files_are_rejected_without_their_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        let credentials = credentials(&path);
        let role = "role_arn = hidden\nweb_identity_token_file = token\n";
        for (text, mode) in [
            (file("one"), 0o604),
            (file("one").replace("[default]", "[hidden]"), 0o600),
            ("[default]\naws_secret_access_key = hidden".into(), 0o600),
            ("[default]\nrole_arn = hidden".into(), 0o600),
            (file("one") + role, 0o600),
            (format!("[default]\n{role}"), 0o600),
            (format!("[default]\n{role}sts_endpoint = http://127.0.0.1:1"), 0o600),
            (format!("[default]\n{role}sts_endpoint = https://127.0.0.1:1"), 0o666),
        ] {
            write(&path, &text, mode);
            let error = credentials.load().unwrap_err().to_string();
            assert!(!error.contains("hidden"), "{error}");
        }
    }
}
