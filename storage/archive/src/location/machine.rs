//! The credentials that Amazon gives to a machine or a container.
//!
//! ```text
//!   [default]
//!   credential_source = Ec2InstanceMetadata      the instance profile
//!   credential_source = EcsContainer             the role of an ECS task, or EKS Pod Identity
//! ```
//!
//! Left to itself, `object_store` tries one source after the other, and would use the role of the
//! node if that of the pod is missing. So it gets only the options of the chosen one.

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredentialProvider};

use super::credentials::variable;
use super::transport::{Transport, is_endpoint};
use crate::error::cause;

/// The instance profile. `endpoint` replaces the usual address of the metadata service.
pub(super) fn instance(
    endpoint: Option<String>,
    transport: &Transport,
) -> Result<AwsCredentialProvider, String> {
    let mut builder = AmazonS3Builder::new();
    if let Some(url) = endpoint.or_else(|| variable("AWS_EC2_METADATA_SERVICE_ENDPOINT")) {
        if !is_endpoint(&url) {
            return Err(
                "the endpoint of the metadata service must have the form http://HOST".into()
            );
        }
        builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
    }
    credentials(builder, transport)
}

/// The role of a container, whose platform sets the variables.
pub(super) fn container(transport: &Transport) -> Result<AwsCredentialProvider, String> {
    let builder = AmazonS3Builder::new();
    let path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    let url = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI").filter(|url| is_endpoint(url));
    let builder = match (path, url.zip(variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"))) {
        (Some(path), _) if path.starts_with('/') => {
            builder.with_config(Key::ContainerCredentialsRelativeUri, path)
        }
        (_, Some((url, token_file))) => builder
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, token_file),
        _ => {
            return Err("EcsContainer needs the variable AWS_CONTAINER_CREDENTIALS_RELATIVE_URI, or \
                        AWS_CONTAINER_CREDENTIALS_FULL_URI and \
                        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE; check that the task or pod has a role"
                .into());
        }
    };
    credentials(builder, transport)
}

/// The library offers credentials only as part of a client for a bucket. Sends no request.
pub(super) fn credentials(
    builder: AmazonS3Builder,
    transport: &Transport,
) -> Result<AwsCredentialProvider, String> {
    let client = builder
        .with_bucket_name("unused")
        .with_http_connector(transport.clone())
        .with_retry(transport.retry())
        .build();
    Ok(Arc::clone(client.map_err(|error| cause(&error))?.credentials()))
}
