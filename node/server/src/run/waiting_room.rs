//! What a member without a cluster tells its clients, and what it learns from them.
//!
//! `meridian init finish` calls with a certificate that only the holder of the recovery file can
//! issue. That is an explicit request to set the cluster up, so it permits the founding. It works
//! however the files have come to the hosts, and with the command of every release.

use std::time::Duration;

use meridian_member::settings::Settings;
use meridian_member::settings::naming::SETUP_ID;
use meridian_member::status::EtcdError;
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a call of `meridian init finish` permits the founding. The command repeats the call while it waits.
const PERMISSION_TIME: Duration = Duration::from_secs(30);

/// Why a member waits, with the next step.
#[derive(Clone)]
pub struct Wait {
    pub reason: String,
    /// Whether its cluster is running, so that clients can use another member.
    pub has_cluster: bool,
}

pub struct WaitingRoom {
    wait: Mutex<Wait>,
    /// Whether the settings are those of `meridian init`.
    pub expects_setup: bool,
    setup_called_at: Mutex<Option<Instant>>,
}

impl WaitingRoom {
    pub fn new(settings: &Settings) -> Self {
        Self {
            wait: Mutex::new(Wait { reason: "it is asking its peers".into(), has_cluster: true }),
            expects_setup: settings.is_from_init(),
            setup_called_at: Mutex::default(),
        }
    }

    pub fn announce(&self, wait: Wait) {
        *self.wait.lock() = wait;
    }

    /// The error for a client whose verified certificate has this name.
    pub fn refuse(&self, certificate_name: Option<&str>) -> EtcdError {
        if self.expects_setup && certificate_name == Some(SETUP_ID) {
            *self.setup_called_at.lock() = Some(Instant::now());
        }
        let Wait { reason, has_cluster } = self.wait.lock().clone();
        if has_cluster {
            EtcdError::NotAdmitted { reason }
        } else {
            EtcdError::NoCluster { reason }
        }
    }

    pub fn is_founding_requested(&self) -> bool {
        self.setup_called_at.lock().is_some_and(|at| at.elapsed() < PERMISSION_TIME)
    }
}
