//! `meridian backup keygen`: creates the key pair for backups.

use std::io::ErrorKind;
use std::path::Path;

use meridian_archive::encryption::Identity;
use meridian_cli::failure::Failure;
use meridian_cli::out::Out;
use meridian_cli::recover::time;
use meridian_private_file as private_file;
use meridian_runtime::clock::unix_ms;
use serde_json::json;
use zeroize::Zeroizing;

/// Writes the private key into a new file, in the format of `age-keygen`, and prints the public key.
pub(crate) fn keygen(path: &Path, out: &mut Out) -> Result<(), Failure> {
    let shown = path.display();
    let failed = |error: &dyn std::fmt::Display| Failure::general(error.to_string());
    let key = Identity::generate().map_err(|error| failed(&error))?;
    let public = key.recipient().to_string();
    let secret = Zeroizing::new(key.to_secret_text().map_err(|error| failed(&error))?);
    let text = format!("# created: {}\n# public key: {public}\n{}\n", time(unix_ms()), *secret);
    let text = Zeroizing::new(text);
    private_file::create(path, text.as_bytes()).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            let text =
                format!("{shown} already exists: it may be the only key for earlier backups");
            Failure::general(text).hint("name a file that does not exist")
        }
        _ => Failure::io(&format!("cannot write {shown}"), &error),
    })?;
    let json = json!({"file": shown.to_string(), "public_key": public});
    let lines = [&public];
    out.show_table(&json, lines, |out| {
        Ok(out.line(format!(
            "Public key: {public}\n\nThe private key is in {shown}. Keep this file offline, and a copy at another place: without it, no \
             backup can be restored. Then run:\n\nmeridian backup set --location LOCATION --recipient {public}"
        ))?)
    })
}
