//! Buckets of Google Cloud Storage.
//!
//! The file with the credentials is the JSON key of a service account, or
//! `{"type": "application_default"}` for the file in `GOOGLE_APPLICATION_CREDENTIALS`, or else the
//! identity of the pod or machine. Either can name another endpoint in `gcs_base_url`.

use std::path::Path;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::gcp::GoogleCloudStorageBuilder;
use serde::Deserialize;

use super::credentials::{self, FileCredentials, variable};
use super::transport::{Transport, is_endpoint};

/// Errors of the parsers are not shown, because they can repeat parts of the file.
const EXPECTED: &str =
    r#"expected the JSON key of a service account, or {"type": "application_default"}"#;

const UNUSABLE_VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS must name a readable file with the \
    key of a service account or a login of gcloud; the type external_account is not supported";

#[derive(Deserialize)]
struct File {
    #[serde(rename = "type")]
    kind: String,
    gcs_base_url: Option<String>,
}

/// Creates the client. Sends no request.
pub(super) fn open(
    bucket: &str,
    file: &Path,
    transport: Transport,
) -> Result<Arc<dyn ObjectStore>, String> {
    let base = GoogleCloudStorageBuilder::new()
        .with_bucket_name(bucket)
        .with_retry(transport.retry())
        .with_http_connector(transport);
    let builder = credentials::read(file, |text| configure(base.clone(), text))
        .map_err(|error| error.to_string())?;

    // The library offers credentials only as part of a client.
    let credentials = FileCredentials::new(file, move |text| {
        let client = configure(base.clone(), text)?.build().map_err(|_| EXPECTED)?;
        Ok(Arc::clone(client.credentials()))
    });
    credentials.load().map_err(|error| error.to_string())?;
    Ok(Arc::new(builder.with_credentials(Arc::new(credentials)).build().map_err(|_| EXPECTED)?))
}

fn configure(
    mut builder: GoogleCloudStorageBuilder,
    text: &str,
) -> Result<GoogleCloudStorageBuilder, String> {
    let file: File = serde_json::from_str(text).map_err(|_| EXPECTED)?;
    if let Some(url) = &file.gcs_base_url {
        if !is_endpoint(url) {
            return Err("gcs_base_url must have the form https://HOST".into());
        }
        builder = builder.with_base_url(url.trim_end_matches('/'));
    }

    match file.kind.as_str() {
        "service_account" => Ok(builder.with_service_account_key(text)),
        "application_default" => {
            let Some(path) = variable("GOOGLE_APPLICATION_CREDENTIALS") else {
                return Ok(builder);
            };
            // The operator has named an identity, so that of the machine must not replace it.
            let builder = builder.with_application_credentials(path);
            builder.clone().build().map_err(|_| UNUSABLE_VARIABLE)?;
            Ok(builder)
        }
        _ => Err(EXPECTED.into()),
    }
}
