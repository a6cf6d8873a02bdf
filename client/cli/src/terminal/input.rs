//! Reads the files that a command line names.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;

use meridian_domain::config::format::{conflict_markers, encoding};
use meridian_domain::text::shorten;

use crate::failure::Failure;

/// The maximum size of a file, in bytes: far above that of a document, so that the member names its
/// own limit.
pub(crate) const FILE_BYTES_MAX: u64 = 64 << 20;

/// Reads a file, or standard input for `-`. A file with more than `bytes_max` bytes is an error.
pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Failure> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
    let fail = |error| Failure::io(&format!("cannot read {name}"), &error);
    let too_large = || Failure::usage(format!("{name} is larger than {bytes_max} bytes"));

    let input: Box<dyn Read> = if is_stdin {
        if io::stdin().is_terminal() {
            eprintln!("enter the content, then press Ctrl-D");
        }
        Box::new(io::stdin())
    } else {
        let file = File::open(path).map_err(fail)?;
        if file.metadata().is_ok_and(|it| it.is_file() && it.len() > bytes_max) {
            return Err(too_large());
        }
        Box::new(file)
    };

    // Pipes have no size.
    let mut bytes = vec![];
    let mut limited = input.take(bytes_max + 1);
    limited.read_to_end(&mut bytes).map_err(fail)?;
    if bytes.len() as u64 > bytes_max {
        return Err(too_large());
    }
    Ok(bytes)
}

/// Reads a file with configuration.
pub(crate) fn read_document(path: &Path) -> Result<Vec<u8>, Failure> {
    let bytes = read(path, FILE_BYTES_MAX)?;
    reject_conflict_markers(path, &bytes)?;
    Ok(bytes)
}

/// As [`std::fs::read`], up to [`FILE_BYTES_MAX`], for callers with errors of their own.
pub(crate) fn read_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![];
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        let text = format!("it is larger than {FILE_BYTES_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

/// The same for UTF-8.
pub(crate) fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    String::from_utf8(read_file(path)?)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()))
}

fn reject_conflict_markers(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    conflict_markers::reject(bytes)
        .map_err(|fault| Failure::general(format!("{}: {fault}", path.display())))
}

/// The error for empty input that would replace something. It usually comes from a command before a pipe that has failed.
pub(crate) fn empty(replaced: &str, remedy: &str) -> Failure {
    let failure = Failure::usage(format!("the input is empty, so {replaced} stays as it is"));
    failure.hint(format!(
        "check the command or the file that it comes from; if it is meant to be empty, {remedy}"
    ))
}

/// As [`read`], for text.
pub(crate) fn read_text(path: &Path, bytes_max: u64) -> Result<String, Failure> {
    let bytes = read(path, bytes_max)?;
    reject_conflict_markers(path, &bytes)?;
    Ok(decode(path, &bytes)?.into_owned())
}

/// The text of an error of TOML. It quotes a line of the file, which can have any length.
pub(crate) fn toml_error(error: &toml::de::Error) -> String {
    const LINE_CHARS_MAX: usize = 1_000;
    let text = error.to_string();
    text.split('\n').map(|line| shorten(line, LINE_CHARS_MAX)).collect::<Vec<_>>().join("\n")
}

/// Decodes a file in UTF-8, or in another encoding that Windows tools write.
pub(crate) fn decode<'b>(path: &Path, bytes: &'b [u8]) -> Result<Cow<'b, str>, Failure> {
    encoding::decode(bytes, usize::MAX)
        .map_err(|fault| Failure::general(format!("{}: {fault}", path.display())))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn files_are_read_up_to_the_limit() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        std::fs::write(&path, b"12\xff").unwrap();
        assert_eq!(read(&path, 3).unwrap(), b"12\xff");
        assert_eq!(read(&path, 2).unwrap_err().code(), 2);
        assert_eq!(read_text(&path, 3).unwrap_err().code(), 1);
        std::fs::write(&path, b"\xff\xfe1\0").unwrap();
        assert_eq!(read_text(&path, 4).unwrap(), "1");
        assert_eq!(read(&folder.path().join("none"), 3).unwrap_err().code(), 1);
    }
}
