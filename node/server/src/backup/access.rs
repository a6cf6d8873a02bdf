//! Opening the archive: the location and the public keys of the cluster's setting, with the files and keys of this member.

use std::path::PathBuf;
use std::time::Duration;

use meridian_archive::encryption::{Identity, Recipient};
use meridian_archive::{Access, Archive, ArchiveError, Keys, Lineage, Location, Signer};
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::Settings;
use meridian_store::access::key;
use meridian_store::backup::{BackupRejection, Setting};
use meridian_store::view::ClusterView;
use tokio::time::Instant;

use super::error::BackupError;
use super::{Backups, verification};
use crate::audit::signing::published_key;

/// How often a member checks whether it can use the location.
const LOCATION_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How often it looks for another location.
const CHANGE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Checks the location and the public keys of a change. Returns their usual spelling.
pub fn check_setting(
    location: Option<&str>,
    recipients: &[String],
) -> Result<(Option<Box<str>>, Vec<Box<str>>), BackupRejection> {
    let invalid = |what: String| BackupRejection::Invalid { what };
    let location = match location {
        None => None,
        Some("") => Some("".into()),
        Some(text) => {
            let location: Location = text.parse().map_err(|error| invalid(format!("{error}")))?;
            if let Location::Folder(path) = &location
                && !path.is_absolute()
            {
                return Err(invalid(
                    "the folder of the backups must be an absolute path, because all members use it".into(),
                ));
            }
            Some(location.to_string().into())
        }
    };
    let parse = |text: &String| {
        let recipient = text.parse::<Recipient>();
        recipient.map(|recipient| Box::from(recipient.to_string()))
    };
    let recipients = recipients.iter().map(parse).collect::<Result<_, _>>();
    let recipients = recipients.map_err(|error| invalid(error.to_string()))?;
    Ok((location, recipients))
}

/// The files of this member for the storage.
pub(super) fn files(settings: &Settings) -> Access {
    let path = |text: &String| (!text.is_empty()).then(|| PathBuf::from(text));
    Access {
        credentials: path(&settings.backup.credentials_file),
        ca: path(&settings.backup.ca_file),
    }
}

/// Opens the archive of the cluster. Sends no request to the storage.
pub async fn open_archive(pipeline: &Pipeline, setting: &Setting) -> Result<Archive, BackupError> {
    let location: Location = setting.location.parse()?;
    let access = files(&pipeline.settings);
    let store = location.open_in_time(access).await?;
    let mut keys = Keys::default();
    for recipient in &setting.recipients {
        let recipient: Recipient = recipient.parse().map_err(invalid_key)?;
        keys.recipients.push(recipient);
    }
    if setting.has_cluster_key {
        let seed = pipeline.cluster_key(key::BACKUP).await?;
        let identity = Identity::from_seed(&seed.0);
        let identity = identity.map_err(ArchiveError::from)?;
        keys.recipients.push(identity.recipient().clone());
        keys.identities.push(identity);
    }
    keys.signer = signer(pipeline).await;
    let lineage =
        Lineage { cluster: pipeline.ids.cluster, epoch: pipeline.store.cluster().epoch().number };
    Ok(Archive::new(store, lineage, keys))
}

fn invalid_key(error: meridian_archive::encryption::InvalidKey) -> BackupError {
    ArchiveError::from(error).into()
}

/// Signs with the key for audit checkpoints. Backups without signatures are better than none.
async fn signer(pipeline: &Pipeline) -> Option<Signer> {
    match published_key(pipeline).await {
        Ok(key) => Some(Signer::new(move |text| key.signature(text))),
        Err(error) => {
            tracing::warn!(%error, "backups are not signed");
            None
        }
    }
}

/// Checks regularly whether this member can use the location, until the task is aborted.
pub(super) async fn watch(backups: &Backups) {
    loop {
        let setting = backups.state().setting;
        let is_due = {
            let usable = backups.usable.lock();
            usable.as_ref().is_none_or(|(checked, at, _)| {
                *checked != setting || at.elapsed() > LOCATION_CHECK_INTERVAL
            })
        };
        if is_due && !setting.location.is_empty() {
            let (location, files) = (setting.location.clone(), files(&backups.pipeline.settings));
            let opened = match location.parse::<Location>() {
                Ok(location) => location.open_in_time(files).await.map(drop),
                Err(error) => Err(error),
            };
            let problem = opened.err().map(|error| error.to_string()).unwrap_or_default();
            *backups.usable.lock() = Some((setting, Instant::now(), problem));
        }
        tokio::time::sleep(CHANGE_CHECK_INTERVAL).await;
    }
}

impl Backups {
    /// Whether the first check of the location has ended. It has a time limit.
    pub(super) fn has_checked(&self, setting: &Setting) -> bool {
        self.usable.lock().as_ref().is_some_and(|(checked, ..)| checked == setting)
    }

    /// Why this member cannot write backups; empty if it can. [`super::storage_check`] tries whether the storage answers.
    pub(super) fn location_problem(&self, setting: &Setting) -> String {
        let status = self.pipeline.replica.status();
        if status.fenced || status.recovering || !self.pipeline.joining.is_complete() {
            return "this member does not have the state of the cluster".into();
        }
        if !self.has_checked(setting) {
            return "the location of the backups is being checked".into();
        }
        match &*self.usable.lock() {
            Some((checked, at, problem))
                if checked == setting && at.elapsed() < 2 * LOCATION_CHECK_INTERVAL =>
            {
                problem.clone()
            }
            _ => "the location of the backups does not answer".into(),
        }
    }

    /// The directory for copies that are restored for verification.
    pub(super) fn scratch(&self) -> PathBuf {
        self.pipeline.settings.data_dir().join(verification::SCRATCH)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const KEY: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";

    #[test]
    fn locations_and_keys_are_checked_before_they_are_stored() {
        let keys = [KEY.to_owned()];
        let (location, recipients) =
            check_setting(Some("s3://b/p/?endpoint=http://127.0.0.1:9000"), &keys).unwrap();
        let location = location.unwrap();
        assert_eq!(&*location, "s3://b/p?endpoint=http%3A%2F%2F127.0.0.1%3A9000");
        assert_eq!(&*recipients[0], KEY);
        assert_eq!(check_setting(None, &[]).unwrap(), (None, vec![]));
        assert_eq!(check_setting(Some(""), &[]).unwrap().0.as_deref(), Some(""));
        for (location, key) in
            [(Some("backups"), KEY), (Some("s3://bucket"), KEY), (None, "age1secret")]
        {
            let error = check_setting(location, &[key.to_owned()]).unwrap_err();
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }
}
