//! The settings that a member has inherited from the record of its host, because it had none.
//!
//! They are kept in the data directory: the member must name its region before it gets any data.

use std::io::ErrorKind;

use meridian_member::directory::{remove_durably, write_durably};
use meridian_member::settings::Settings;
use meridian_store_proto::peer::JoinReply;
use serde::{Deserialize, Serialize};

use crate::run::Failure;

const FILE: &str = "inherited";

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Inherited {
    region: Option<String>,
    zone: Option<String>,
    learner: Option<bool>,
}

/// Stores what the leader's admission adds to the settings.
pub(super) fn store(settings: &Settings, reply: &JoinReply) -> Result<(), Failure> {
    let added =
        |own: &str, name: &str| (own.is_empty() && !name.is_empty()).then(|| name.to_owned());
    let inherited = Inherited {
        region: added(&settings.region, &reply.region),
        zone: added(&settings.zone, &reply.zone),
        learner: reply.learner.filter(|learner| *learner != settings.cluster.join_as_learner),
    };

    let directory = settings.data_dir();
    let stored = if inherited != Inherited::default() {
        let text = serde_json::json!(inherited).to_string();
        tracing::info!(
            settings = text,
            "this member inherits settings from the record of its host"
        );
        write_durably(&directory, FILE, text.as_bytes())
    } else if directory.join(FILE).exists() {
        remove_durably(&directory, FILE)
    } else {
        Ok(())
    };
    stored.map_err(|error| {
        Failure::Directory(format!("writing {FILE} to {}: {error}", directory.display()))
    })
}

/// Completes the settings with the stored ones.
pub(super) fn apply(settings: &mut Settings) -> Result<(), Failure> {
    let path = settings.data_dir().join(FILE);
    let read = std::fs::read(&path).and_then(|text| Ok(serde_json::from_slice(&text)?));
    let Inherited { region, zone, learner } = match read {
        Ok(inherited) => inherited,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => {
            return Err(Failure::Directory(format!(
                "reading {}: {error}. Delete it, and start the member with its --region and --zone",
                path.display()
            )));
        }
    };

    for (own, inherited) in [(&mut settings.region, region), (&mut settings.zone, zone)] {
        if own.is_empty() {
            *own = inherited.unwrap_or_default();
        }
    }
    settings.cluster.join_as_learner |= learner == Some(true);
    Ok(())
}
