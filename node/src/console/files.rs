//! The files of the console: those in the program, or those of a directory (`--console-dir`).
//!
//! ```text
//!   /ui/                          the page; browsers ask each time whether it has changed
//!   /ui/a/<build>/<path>          all other files; browsers keep them for a year
//!   /ui/a/<build>/manual/<path>   the manual, which always comes from the binary
//! ```
//!
//! `<build>` is a hash of all files, so a new version has new paths. The page refers to its files by relative paths
//! (`src="./app.js"`), which get the build here. They stay relative, for proxies with a path prefix. The other files find each other by relative paths.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::gzip;
use meridian_domain::hex::hex;
use sha2::{Digest as _, Sha256};

/// Path and compressed content of each file in the program.
const EMBEDDED: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));
/// The same for the manual: its pages and pictures, and their list `files.txt`.
const MANUAL: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

const PAGE: &str = "index.html";
/// Maximum number of files of a directory.
const FILES_MAX: usize = 1_000;
/// Maximum size of a file, in bytes.
const FILE_BYTES_MAX: u64 = 16 << 20;

const FOREVER: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");
const REVALIDATED: HeaderValue = HeaderValue::from_static("no-cache");

static BUILT_IN: LazyLock<Arc<ConsoleFiles>> = LazyLock::new(|| {
    let files =
        EMBEDDED.iter().map(|(path, packed)| ((*path).to_owned(), Bytes::from_static(packed)));
    Arc::new(ConsoleFiles::new(files.collect()))
});

/// The files, compressed.
pub struct ConsoleFiles {
    /// The hash of all files.
    build: String,
    page: Option<Bytes>,
    others: HashMap<String, Bytes>,
}

impl ConsoleFiles {
    /// The files in the program.
    pub fn built_in() -> Arc<Self> {
        Arc::clone(&BUILT_IN)
    }

    /// Reads the files of a directory.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut files = vec![];
        collect(directory, "", &mut files)?;
        files.sort();
        Ok(Self::new(files))
    }

    /// Adds the manual to `files`, which are sorted by their paths.
    fn new(mut files: Vec<(String, Bytes)>) -> Self {
        for (path, packed) in MANUAL {
            files.push((format!("manual/{path}"), Bytes::from_static(packed)));
        }

        let mut hasher = Sha256::new();
        for (path, packed) in &files {
            for part in [path.as_bytes(), packed.as_ref()] {
                hasher.update((part.len() as u64).to_be_bytes());
                hasher.update(part);
            }
        }
        let build: String = hex(hasher.finalize()).chars().take(16).collect();
        let mut others: HashMap<_, _> = files.into_iter().collect();
        let page = others.remove(PAGE);
        Self { page: page.and_then(|page| link(&page, &build)), build, others }
    }

    /// The hash of all files.
    pub fn build(&self) -> &str {
        &self.build
    }

    /// The response with the page; `None` if this build has none.
    pub fn page(&self, headers: &HeaderMap) -> Option<Response<Body>> {
        let page = self.page.as_ref()?;
        let tag = format!("\"{}\"", self.build);
        let known = headers.get_all(header::IF_NONE_MATCH).iter();
        let mut known = known.filter_map(|tags| tags.to_str().ok());
        let is_known = known.any(|tags| {
            let mut tags = tags.split(',').map(str::trim);
            tags.any(|known| known.trim_start_matches("W/") == tag)
        });
        let mut response = if is_known {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            response
        } else {
            file_response(PAGE, page, headers)
        };
        let headers = response.headers_mut();
        headers.insert(header::CACHE_CONTROL, REVALIDATED);
        if let Ok(tag) = HeaderValue::try_from(tag) {
            headers.insert(header::ETAG, tag);
        }
        Some(response)
    }

    /// The response with another file; `None` if this build does not have it.
    pub fn file(&self, build: &str, path: &str, headers: &HeaderMap) -> Option<Response<Body>> {
        let packed = self.others.get(path).filter(|_| build == self.build)?;
        let mut response = file_response(path, packed, headers);
        let headers = response.headers_mut();
        headers.insert(header::CACHE_CONTROL, FOREVER);
        Some(response)
    }
}

/// Replaces the relative paths in the page.
fn link(page: &[u8], build: &str) -> Option<Bytes> {
    let page = gzip::decompress(page, FILE_BYTES_MAX).ok()?;
    let page = String::from_utf8(page).ok()?;
    let linked = page.replace("=\"./", &format!("=\"a/{build}/"));
    Some(gzip::compress(linked.as_bytes(), Compression::best()).into())
}

fn file_response(path: &str, packed: &Bytes, headers: &HeaderMap) -> Response<Body> {
    let is_accepted = gzip::is_accepted(headers);
    let body = if is_accepted {
        Body::from(packed.clone())
    } else {
        // These bytes were compressed by this program, so this cannot fail.
        Body::from(gzip::decompress(packed, FILE_BYTES_MAX).unwrap_or_default())
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static(media_type(path));
    headers.insert(header::CONTENT_TYPE, kind);
    let vary = HeaderValue::from_static("accept-encoding");
    headers.insert(header::VARY, vary);
    if is_accepted {
        let gzip = HeaderValue::from_static("gzip");
        headers.insert(header::CONTENT_ENCODING, gzip);
    }
    response
}

fn media_type(path: &str) -> &'static str {
    let ending = path.rsplit_once('.').map_or("", |(_, ending)| ending);
    match ending {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        "txt" | "md" => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    }
}

fn collect(directory: &Path, prefix: &str, files: &mut Vec<(String, Bytes)>) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{prefix}{name}");
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), &format!("{path}/"), files)?;
            continue;
        }
        if files.len() >= FILES_MAX || entry.metadata()?.len() > FILE_BYTES_MAX {
            let limits = "a console has at most 1,000 files of at most 16 MiB";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, limits));
        }
        let content = std::fs::read(entry.path())?;
        let packed = gzip::compress(&content, Compression::fast());
        files.push((path, packed.into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    async fn text(response: Response<Body>) -> String {
        let body = axum::body::to_bytes(response.into_body(), 1 << 20).await;
        String::from_utf8(body.unwrap().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn files_are_served_only_under_the_path_of_their_build() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, content: &str| {
            std::fs::write(dir.path().join(name), content).unwrap();
        };
        write("index.html", r#"<script src="./a/app.js"></script>"#);
        std::fs::create_dir(dir.path().join("a")).unwrap();
        write("a/app.js", "import('./editor.js')");
        let files = ConsoleFiles::read(dir.path()).unwrap();
        let none = HeaderMap::new();
        let page = files.page(&none).unwrap();
        assert_eq!(page.headers()["cache-control"], "no-cache");
        let tag = page.headers()["etag"].clone();
        let script = format!("a/{}/a/app.js", files.build());
        assert_eq!(text(page).await, format!("<script src=\"{script}\"></script>"));

        let known = HeaderMap::from_iter([(header::IF_NONE_MATCH, tag)]);
        let page = files.page(&known).unwrap();
        assert_eq!(page.status(), StatusCode::NOT_MODIFIED);

        let app = files.file(files.build(), "a/app.js", &none).unwrap();
        assert_eq!(app.headers()["content-type"], "text/javascript; charset=utf-8");
        assert_eq!(text(app).await, "import('./editor.js')");
        assert!(files.file("0", "a/app.js", &none).is_none());
        for path in ["index.html", "a", "a/", "../a/app.js", ""] {
            assert!(files.file(files.build(), path, &none).is_none(), "{path}");
        }

        write("a/app.js", "import('./other.js')");
        let changed = ConsoleFiles::read(dir.path()).unwrap();
        assert_ne!(changed.build(), files.build());
    }
}
