//! Self-signed certificate for `--auto-tls`. It provides encryption, but does not authenticate the server.

use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use meridian_private_file as private_file;

use super::TlsError;
use crate::settings::check::parse_address;
use crate::settings::{Settings, Tls};

/// Creates a self-signed certificate for the hosts in the client URLs of this member. Writes it to a directory that
/// only the owner can read, and replaces the certificate of an earlier start.
pub fn certificate(settings: &Settings, directory: &Path) -> Result<Tls, TlsError> {
    let directory_error = |what: String| TlsError::File { path: directory.into(), what };
    let urls = settings.client.listen_urls.iter();
    let urls = urls.chain(&settings.client.listen_http_urls);
    let urls = urls.chain(settings.advertised_client_urls());
    let hosts = urls.filter_map(|url| Some(parse_address(url).ok()?.host));
    let always = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let hosts: BTreeSet<String> = hosts.chain(always).collect();
    let generated = rcgen::generate_simple_self_signed(hosts.into_iter().collect::<Vec<_>>())
        .map_err(|error| directory_error(error.to_string()))?;
    let (cert, key) = (directory.join("cert.pem"), directory.join("key.pem"));
    let written = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .and_then(|()| private_file::replace(&cert, generated.cert.pem().as_bytes()))
        .and_then(|()| {
            private_file::replace(&key, generated.signing_key.serialize_pem().as_bytes())
        });
    written.map_err(|error| directory_error(error.to_string()))?;
    Ok(Tls {
        cert_file: cert.display().to_string(),
        key_file: key.display().to_string(),
        ..settings.client.tls.clone()
    })
}
