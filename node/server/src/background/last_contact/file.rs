//! Small files of JSON, with the SHA-256 of the rest in their first line. All functions block.

use std::path::Path;
use std::{fs, io};

use meridian_store::hex::hex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

fn checksum(json: &str) -> String {
    hex(Sha256::digest(json))
}

/// Replaces a file durably.
pub fn write(path: &Path, content: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_string(content)?;
    meridian_private_file::replace(path, format!("{}\n{json}", checksum(&json)).as_bytes())
}

/// Reads a file; `None` if it does not exist.
pub fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text?,
    };
    match text.split_once('\n') {
        Some((sum, json)) if sum == checksum(json) => Ok(Some(serde_json::from_str(json)?)),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "wrong checksum")),
    }
}
