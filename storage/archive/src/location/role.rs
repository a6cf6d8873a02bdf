//! Temporary credentials of a role, in exchange for a token that proves the identity of a pod.
//!
//! ```text
//!   [default]
//!   role_arn = arn:aws:iam::123456789012:role/backups
//!   web_identity_token_file = /var/run/secrets/backup/token      read again for each exchange
//!   role_session_name = meridian                                 optional
//!   sts_endpoint = https://sts.example.com                       optional for Amazon S3
//! ```
//!
//! The credentials are renewed five minutes before they expire.
//!
//! The location of the backups is a setting of the cluster, and its editor must not get the token. So the token goes only to
//! Amazon, or to the endpoint in the file.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};

use super::transport::Transport;
use super::{Bucket, machine};
use crate::error::{RoleError, cause};

/// The name of sessions in the logs of the cloud.
const SESSION: &str = "meridian";

/// A role, as the file with the credentials names it.
#[derive(Debug)]
pub(super) struct Role {
    pub arn: String,
    pub token_file: String,
    pub session: Option<String>,
    pub endpoint: Option<String>,
}

/// How the Security Token Service (STS) of a bucket is reached.
pub(super) struct TokenService {
    /// `None` unless the bucket is in Amazon S3.
    default_endpoint: Option<String>,
    pub transport: Transport,
}

impl TokenService {
    pub fn new(bucket: &Bucket, transport: Transport) -> Self {
        Self { default_endpoint: default_endpoint(bucket), transport }
    }

    /// The source of the credentials of a role. Sends no request.
    pub fn credentials(&self, role: Role) -> Result<AwsCredentialProvider, String> {
        let endpoint = role.endpoint.as_ref().or(self.default_endpoint.as_ref());
        let endpoint =
            endpoint.ok_or("a role needs sts_endpoint if the storage is not Amazon S3")?;
        let url = url::Url::parse(endpoint).ok().filter(|url| url.scheme() == "https");
        let url = url.ok_or("sts_endpoint must be a URL that begins with https://")?;
        // With a token file and a role, the library asks no metadata service.
        let builder = AmazonS3Builder::new()
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, &role.token_file)
            .with_config(AmazonS3ConfigKey::RoleArn, &role.arn)
            .with_config(
                AmazonS3ConfigKey::RoleSessionName,
                role.session.as_deref().unwrap_or(SESSION),
            )
            .with_config(AmazonS3ConfigKey::StsEndpoint, url.as_str());
        let exchange = machine::credentials(builder, &self.transport)?;
        Ok(Arc::new(RoleCredentials { role, exchange }))
    }
}

fn default_endpoint(bucket: &Bucket) -> Option<String> {
    let region = &bucket.region;
    let is_region = region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    // Anybody can own a bucket with the name `sts`, and Amazon S3 serves it at sts.s3.amazonaws.com and similar names.
    let is_region = is_region && region.contains('-') && !region.to_lowercase().starts_with("s3");
    let domain = amazon_domain(region);
    (bucket.endpoint.is_empty() && is_region).then(|| format!("https://sts.{region}.{domain}"))
}

/// The domain of Amazon's services in a region.
pub(super) fn amazon_domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    }
}

/// Names the role in errors of the exchange.
#[derive(Debug)]
struct RoleCredentials {
    role: Role,
    exchange: AwsCredentialProvider,
}

#[async_trait]
impl CredentialProvider for RoleCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.exchange.get_credential().await.map_err(|error| {
            // The token is part of the URL, which an error of the connection or of a proxy may repeat.
            let reason = cause(&error);
            let reason = reason.split("WebIdentityToken=").next().unwrap_or_default().to_owned();
            let (role, token_file) = (self.role.arn.clone(), self.role.token_file.clone());
            let source = Box::new(RoleError { role, token_file, reason });
            object_store::Error::Generic { store: "S3", source }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_cannot_direct_the_token_to_another_host() {
        let endpoint = |region: &str, endpoint: &str| {
            let (region, endpoint) = (region.to_owned(), endpoint.to_owned());
            default_endpoint(&Bucket { region, endpoint, ..Bucket::default() })
        };
        let amazon = endpoint("eu-central-1", "");
        assert_eq!(amazon.as_deref(), Some("https://sts.eu-central-1.amazonaws.com"));
        assert_eq!(endpoint("eu-central-1", "https://s3.example.com"), None);
        for region in ["a-b.example.com/", "s3", "S3-us-west-2", ""] {
            assert_eq!(endpoint(region, ""), None, "{region}");
        }
    }
}
