//! Where backups are stored.
//!
//! ```text
//!   s3://BUCKET/PREFIX?region=eu-central-1                      Amazon S3
//!   s3://BUCKET/PREFIX?endpoint=https://s3.example.com          compatible storage
//!   gs://BUCKET/PREFIX                                          Google Cloud Storage
//!   az://CONTAINER/PREFIX                                       Azure Blob Storage
//!   /mnt/backups                                                a folder that exists, on a file system with hard links
//! ```
//!
//! A location contains no secrets, so it can be a setting of the whole cluster. [`Access`] has the parts that differ
//! between members: files with credentials and certificates.
//!
//! Requests to Google and Azure carry tokens that their recipient could use. The editor of a location must not get these, so other
//! endpoints than the usual ones are named in the file with the credentials.

mod azure;
mod credentials;
mod google;
mod machine;
mod role;
mod s3;
mod transport;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::local::LocalFileSystem;
use tokio::time::timeout;
use url::Url;

use self::transport::Transport;
use crate::blocking;
use crate::error::ArchiveError;
use crate::store::{Folder, Store};

/// The maximum time until the file system of a folder answers.
const OPEN_TIME: Duration = Duration::from_secs(2);

/// How often a request to a bucket is repeated after an error of the connection or the server, with growing pauses.
const RETRIES_MAX: usize = 5;

/// A bucket or a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Folder(PathBuf),
    Bucket(Bucket),
}

/// The API of a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cloud {
    #[default]
    S3,
    Google,
    Azure,
}

impl Cloud {
    const ALL: [Self; 3] = [Self::S3, Self::Google, Self::Azure];

    fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Google => "gs",
            Self::Azure => "az",
        }
    }
}

/// A bucket, which Azure calls a container. Only S3 has a region and an endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    pub cloud: Cloud,
    pub name: String,
    /// The archive uses only objects below this prefix; it may be empty.
    pub prefix: String,
    /// The region; may be empty if there is an endpoint.
    pub region: String,
    /// The URL of the storage; empty for Amazon S3.
    pub endpoint: String,
}

/// Local files that are needed to use a location.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// A file with credentials, in the format of the cloud. It is read again when it changes.
    pub credentials: Option<PathBuf>,
    /// Certificates in PEM format of authorities that the system does not know.
    pub ca: Option<PathBuf>,
}

impl Bucket {
    fn open(&self, access: &Access, retries: usize) -> Result<Store, ArchiveError> {
        let Some(file) = &access.credentials else {
            return Err(ArchiveError::Location(format!(
                "the bucket {} needs credentials: name their file with --backup-credentials-file, or in a command with --credentials",
                self.name
            )));
        };
        let transport =
            Transport::new(access.ca.as_deref(), retries).map_err(ArchiveError::Location)?;
        let objects = match self.cloud {
            Cloud::S3 => s3::open(self, file, transport),
            Cloud::Google => google::open(&self.name, file, transport),
            Cloud::Azure => azure::open(&self.name, file, transport),
        };
        let objects = objects.map_err(|what| {
            ArchiveError::Location(format!("cannot use the bucket {}: {what}", self.name))
        })?;
        Ok(Store::new(objects, &self.prefix).with_mark())
    }
}

impl Location {
    /// Opens the location for a check. Requests are repeated only once, so that the cause of a failure is known soon.
    pub async fn open_for_check(self, access: Access) -> Result<Store, ArchiveError> {
        match self {
            Self::Folder(_) => self.open_in_time(access).await,
            Self::Bucket(bucket) => blocking(move || bucket.open(&access, 1)).await?,
        }
    }

    /// Opens the location on another thread. Fails if the file system of a folder does not answer; then only one thread waits for it,
    /// however often this is called.
    pub async fn open_in_time(self, access: Access) -> Result<Store, ArchiveError> {
        let folder = match &self {
            Self::Folder(path) => Some(Folder::new(path)),
            Self::Bucket(_) => None,
        };
        if folder.as_ref().is_none_or(Folder::answers)
            && let Ok(opened) = timeout(OPEN_TIME, blocking(move || self.open(&access))).await
        {
            return opened?;
        }
        let object = "the folder of the backups".into();
        if let Some(folder) = folder {
            folder.set_silent();
        }
        Err(ArchiveError::Timeout { operation: "open", object, seconds: OPEN_TIME.as_secs() })
    }

    /// Opens the location. Sends no request, but the file system of a folder may not answer.
    pub fn open(&self, access: &Access) -> Result<Store, ArchiveError> {
        match self {
            Self::Folder(path) => {
                // A missing folder is not created: it may be the mount point of a file system that is not mounted.
                if !path.is_dir() {
                    return Err(ArchiveError::Location(format!(
                        "{} is not a folder: check the path, and whether its file system is mounted; a new folder must be created first",
                        path.display()
                    )));
                }
                // The library panics on other names when an object exists.
                let is_text = path.canonicalize().is_ok_and(|path| path.to_str().is_some());
                if !is_text {
                    return Err(ArchiveError::Location(format!(
                        "the path of {} is not valid UTF-8",
                        path.display()
                    )));
                }
                let objects = LocalFileSystem::new_with_prefix(path).map_err(|error| {
                    ArchiveError::Location(format!("cannot use {}: {error}", path.display()))
                })?;
                let store = Store::new(Arc::new(objects.with_fsync(true)), "");
                Ok(store.with_mark().in_folder(Folder::new(path)))
            }
            Self::Bucket(bucket) => bucket.open(access, RETRIES_MAX),
        }
    }
}

impl FromStr for Location {
    type Err = ArchiveError;

    fn from_str(text: &str) -> Result<Self, ArchiveError> {
        if text.is_empty() {
            return Err(ArchiveError::Location("the location of the backups is empty".into()));
        }
        if !text.contains("://") {
            return Ok(Self::Folder(text.into()));
        }
        // The text is not repeated in errors: somebody may have put credentials into it.
        let invalid = |what: &str| {
            ArchiveError::Location(format!(
                "the location of the backups is not valid: {what}. Use a folder, \
                 s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX"
            ))
        };
        let url = Url::parse(text).map_err(|error| invalid(&error.to_string()))?;
        let cloud = Cloud::ALL.into_iter().find(|cloud| cloud.scheme() == url.scheme());
        let cloud = cloud.ok_or_else(|| invalid("its scheme is not supported"))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(invalid("credentials belong into a file of each member"));
        }
        if cloud != Cloud::S3 && url.query().is_some() {
            return Err(invalid("account and endpoint belong into the file with the credentials"));
        }

        let mut bucket = Bucket {
            cloud,
            name: url.host_str().unwrap_or_default().to_owned(),
            prefix: url.path().trim_matches('/').to_owned(),
            ..Bucket::default()
        };
        for (name, value) in url.query_pairs() {
            match name.as_ref() {
                "region" => bucket.region = value.into_owned(),
                "endpoint" => bucket.endpoint = value.into_owned(),
                other => return Err(invalid(&format!("there is no option {other}"))),
            }
        }
        if bucket.name.is_empty() {
            return Err(invalid("the bucket is missing"));
        }
        if cloud == Cloud::S3 && bucket.region.is_empty() && bucket.endpoint.is_empty() {
            return Err(invalid("the region is missing"));
        }
        Ok(Self::Bucket(bucket))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(f, "{}", path.display()),
            Self::Bucket(Bucket { cloud, name, prefix, region, endpoint }) => {
                let options = [("region", region), ("endpoint", endpoint)];
                let options = options.iter().filter(|(_, value)| !value.is_empty());
                let query = url::form_urlencoded::Serializer::new(String::new())
                    .extend_pairs(options)
                    .finish();
                let prefix = if prefix.is_empty() { String::new() } else { format!("/{prefix}") };
                let separator = if query.is_empty() { "" } else { "?" };
                write!(f, "{}://{name}{prefix}{separator}{query}", cloud.scheme())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn locations_are_read_and_written() {
        let texts = [
            "/mnt/backups",
            "backups",
            "gs://bucket/a/b",
            "az://container",
            "s3://bucket/a/b?region=eu-central-1",
            "s3://bucket?region=r&endpoint=http%3A%2F%2F127.0.0.1%3A9000",
        ];
        for text in texts {
            let location: Location = text.parse().unwrap();
            assert_eq!(location.to_string(), text);
        }
        let location: Location = "s3://b/?endpoint=https://s3.example.com".parse().unwrap();
        let Location::Bucket(bucket) = location else {
            panic!("it is a bucket");
        };
        assert_eq!(bucket.endpoint, "https://s3.example.com");
        assert_eq!(bucket.prefix, "");
    }

    #[test]
    fn other_locations_are_rejected_without_repeating_secrets() {
        let texts = [
            "",
            "s3://",
            "s3://bucket/prefix",
            "s3://bucket?region=r&secret=hidden",
            "s3://key:hidden@bucket?region=r",
            "https://hidden.example.com",
            "gs://bucket?endpoint=https://hidden.example.com",
            "az://container?sig=hidden",
        ];
        for text in texts {
            let error = text.parse::<Location>().unwrap_err().to_string();
            assert!(!error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn a_missing_folder_is_not_created() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mount");
        let location = Location::Folder(path.clone());
        let error = location.open(&Access::default()).unwrap_err();
        assert!(error.to_string().contains("mount"), "{error}");
        assert!(!path.exists());
    }
}
