//! Containers of Azure Blob Storage.
//!
//! The file with the credentials has the connection string of the storage account, or lines with the variables of Azure's tools:
//!
//! ```text
//!   AZURE_STORAGE_ACCOUNT=backups
//!   AZURE_TENANT_ID=...
//!   AZURE_CLIENT_ID=...
//!   AZURE_FEDERATED_TOKEN_FILE=/var/run/secrets/azure/tokens/azure-identity-token
//! ```
//!
//! With `AZURE_CREDENTIAL_TYPE=environment`, the variables of the process add what the file lacks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};
use url::Url;

use super::credentials::{self, FileCredentials, variable};
use super::transport::{Transport, is_endpoint};

/// The options of the library, with their names in connection strings and as variables.
const NAMES: [(Key, &[&str]); 11] = [
    (Key::AccountName, &["AccountName", "AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"]),
    (Key::Endpoint, &["BlobEndpoint", "AZURE_STORAGE_SERVICE_ENDPOINT", "AZURE_STORAGE_ENDPOINT"]),
    (Key::AccessKey, &["AccountKey", "AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"]),
    (Key::SasKey, &["SharedAccessSignature", "AZURE_STORAGE_SAS_TOKEN"]),
    (Key::AuthorityId, &["AZURE_TENANT_ID"]),
    (Key::AuthorityHost, &["AZURE_AUTHORITY_HOST"]),
    (Key::ClientId, &["AZURE_CLIENT_ID"]),
    (Key::ClientSecret, &["AZURE_CLIENT_SECRET"]),
    (Key::FederatedTokenFile, &["AZURE_FEDERATED_TOKEN_FILE"]),
    (Key::CredentialType, &["AZURE_CREDENTIAL_TYPE"]),
    (Key::MsiEndpoint, &["IDENTITY_ENDPOINT"]),
];

/// Errors of the library are not shown, because they can repeat parts of the file.
const MALFORMED: &str = "the key or the shared access signature is not valid: copy it again";

/// Creates the client. Sends no request.
pub(super) fn open(
    container: &str,
    file: &Path,
    transport: Transport,
) -> Result<Arc<dyn ObjectStore>, String> {
    let base = MicrosoftAzureBuilder::new()
        .with_container_name(container)
        .with_retry(transport.retry())
        .with_http_connector(transport);
    let builder = credentials::read(file, |text| configure(base.clone(), text))
        .map_err(|error| error.to_string())?;

    // The library offers credentials only as part of a client.
    let credentials = FileCredentials::new(file, move |text| {
        let client = configure(base.clone(), text)?.build().map_err(|_| MALFORMED)?;
        Ok(Arc::clone(client.credentials()))
    });
    credentials.load().map_err(|error| error.to_string())?;
    Ok(Arc::new(builder.with_credentials(Arc::new(credentials)).build().map_err(|_| MALFORMED)?))
}

fn configure(
    mut builder: MicrosoftAzureBuilder,
    text: &str,
) -> Result<MicrosoftAzureBuilder, String> {
    let values = values(text);
    let value = |name: &str| values.get(&name.to_ascii_lowercase()).copied();
    let uses_variables = value("AZURE_CREDENTIAL_TYPE") == Some("environment");
    for (key, names) in NAMES {
        let of_process = names.iter().filter(|_| uses_variables).find_map(|name| variable(name));
        if let Some(value) = names.iter().find_map(|name| value(name)).or(of_process.as_deref()) {
            let is_url = matches!(key, Key::Endpoint | Key::AuthorityHost);
            builder =
                builder.with_config(key, if is_url { value.trim_end_matches('/') } else { value });
        }
    }
    let option = |key| builder.get_config_value(&key);

    // A connection string with a signature has only the endpoint.
    let of_endpoint = || {
        Some(Url::parse(&option(Key::Endpoint)?).ok()?.host_str()?.split('.').next()?.to_owned())
    };
    let account = option(Key::AccountName).or_else(of_endpoint);
    let account = account.ok_or(
        "expected the connection string of a storage account, or AZURE_STORAGE_ACCOUNT=NAME",
    )?;
    let suffix = value("EndpointSuffix").unwrap_or("core.windows.net");
    let endpoint =
        option(Key::Endpoint).unwrap_or_else(|| format!("https://{account}.blob.{suffix}"));
    if !is_endpoint(&format!("{endpoint}/{account}")) {
        return Err(
            "the account or its endpoint is not valid; an endpoint has the form https://HOST"
                .into(),
        );
    }
    if option(Key::AuthorityHost)
        .is_some_and(|url| !is_endpoint(&url) || !url.starts_with("https://"))
    {
        return Err("AZURE_AUTHORITY_HOST must have the form https://HOST".into());
    }
    if option(Key::MsiEndpoint).is_some_and(|url| !is_endpoint(&url)) {
        return Err("IDENTITY_ENDPOINT must have the form http://HOST/PATH".into());
    }

    let kind = credential_type(&builder)?;
    Ok(builder.with_account(account).with_endpoint(endpoint).with_credential_type(kind))
}

/// Left to itself, the library would use the identity of the machine if the file is incomplete.
fn credential_type(builder: &MicrosoftAzureBuilder) -> Result<&'static str, &'static str> {
    let has = |key| builder.get_config_value(&key).is_some();
    let has_client = has(Key::AuthorityId) && has(Key::ClientId);
    let is_managed = builder
        .get_config_value(&Key::CredentialType)
        .is_some_and(|kind| kind == "managed_identity");
    let kinds = [
        ("access_key", has(Key::AccessKey)),
        ("sas_token", has(Key::SasKey)),
        ("client_secret", has_client && has(Key::ClientSecret)),
        ("workload_identity", has_client && has(Key::FederatedTokenFile)),
        ("managed_identity", is_managed),
    ];

    let mut given = kinds.into_iter().filter(|(_, is_given)| *is_given);
    match (given.next(), given.next()) {
        (Some((kind, _)), None) => Ok(kind),
        (Some(_), Some(_)) => Err("the file has several kinds of credentials: keep one"),
        (None, _) => Err(
            "expected AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN, AZURE_CREDENTIAL_TYPE=managed_identity, or AZURE_TENANT_ID and \
             AZURE_CLIENT_ID with AZURE_CLIENT_SECRET or AZURE_FEDERATED_TOKEN_FILE",
        ),
    }
}

/// The values of the file by their names in lower case.
fn values(text: &str) -> BTreeMap<String, &str> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
    let lines = lines.map(|line| {
        line.trim_start_matches("export ").trim_start_matches("AZURE_STORAGE_CONNECTION_STRING=")
    });
    let pairs = lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.split_once('='));
    let around = [' ', '"', '\''];
    let pairs = pairs.map(|(name, value)| {
        (name.trim_matches(around).to_ascii_lowercase(), value.trim_matches(around))
    });
    pairs.filter(|(_, value)| !value.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn options(text: &str) -> Result<String, String> {
        let builder = configure(MicrosoftAzureBuilder::new(), text)?;
        Ok([Key::Endpoint, Key::CredentialType]
            .map(|key| builder.get_config_value(&key).unwrap())
            .join(" "))
    }

    #[test]
    fn connection_strings_and_variables_are_understood() {
        let client = "# backups\r\nAZURE_STORAGE_ACCOUNT=a\r\nexport AZURE_TENANT_ID='t'\r\nAZURE_CLIENT_ID = c\r\n";
        for (text, kind) in [
            ("DefaultEndpointsProtocol=https;AccountName=a;AccountKey=a2V5==", "access_key"),
            ("AZURE_STORAGE_CONNECTION_STRING=\"AccountName=a;AccountKey=a2V5\"", "access_key"),
            (
                "BlobEndpoint=https://a.blob.core.windows.net/;SharedAccessSignature=sig=x",
                "sas_token",
            ),
            (&format!("{client}AZURE_CLIENT_SECRET=s"), "client_secret"),
            (&format!("{client}AZURE_FEDERATED_TOKEN_FILE=/token"), "workload_identity"),
            (&format!("{client}AZURE_CREDENTIAL_TYPE=managed_identity"), "managed_identity"),
        ] {
            assert_eq!(options(text).unwrap(), format!("https://a.blob.core.windows.net {kind}"));
        }
        let china = options("AccountName=a;AccountKey=a2V5;EndpointSuffix=core.chinacloudapi.cn");
        assert_eq!(china.unwrap(), "https://a.blob.core.chinacloudapi.cn access_key");
    }

    #[test]
    fn an_incomplete_file_does_not_select_the_identity_of_the_machine() {
        for text in [
            "AccountName=a",
            "AccountKey=hidden",
            "AccountName=a\nAZURE_CLIENT_SECRET=hidden",
            "AccountName=a\nAZURE_CREDENTIAL_TYPE=azure_cli",
            "AccountName=a;AccountKey=hidden;SharedAccessSignature=hidden",
            "AccountName=a;AccountKey=hidden;BlobEndpoint=localhost:10000",
        ] {
            assert!(!options(text).unwrap_err().contains("hidden"), "{text}");
        }
    }
}
