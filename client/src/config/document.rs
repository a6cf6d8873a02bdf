//! Selection of a document: the application, the instance for which it is resolved, and the document name.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::config::api;
use crate::config::live::{Content, InvalidDocument, LiveBuilder, default_name, from_json};
use crate::config::masks;
use crate::config::secret::MANIFESTS;
use crate::connect::Client;
use crate::error::{Error, Kind, Result};

impl Client {
    /// Selects the configuration of an application.
    ///
    /// ```no_run
    /// # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
    /// # use meridian_client::config::Live;
    /// #[derive(serde::Deserialize)]
    /// struct Limits { max_items: u32 }
    ///
    /// let checkout = client.config("checkout").environment("prod").cache("/var/cache/checkout");
    /// let limits: Live<Limits> = checkout.document("limits").live().await?;
    /// assert!(limits.get().max_items > 0);
    /// # Ok(()) }
    /// ```
    pub fn config(&self, application: impl Into<String>) -> Configuration {
        let defaults = self.inner().config_defaults.get().cloned().unwrap_or_default();
        Configuration {
            client: self.clone(),
            application: application.into(),
            instance: Instance {
                name: default_name(),
                environment: defaults.environment,
                region: defaults.region,
                ..Instance::default()
            },
            cache: defaults.cache,
        }
    }
}

/// The name of an instance, and the environment, region and labels for which documents are resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Instance {
    /// The name in reports; empty if there are none.
    pub(crate) name: String,
    pub(crate) environment: String,
    pub(super) region: String,
    pub(super) labels: BTreeMap<String, String>,
    /// Whether it uses no values of rollouts before they are committed.
    pub(super) is_committed_only: bool,
    /// Whether live values have only one value for each flat name.
    pub(super) has_flat_names: bool,
    /// Whether a secret that the program may not read concerns only its flag, and not the whole document.
    pub(crate) evaluates_flags: bool,
    /// Whether it follows a secret or a manifest. Only a confirmed manifest is reported.
    pub(super) is_for_secrets: bool,
}

/// A document of an application, resolved for an instance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Address {
    pub(crate) application: String,
    pub(super) document: String,
    pub(crate) instance: Instance,
}

impl Address {
    pub(super) fn target(&self) -> api::ConfigTarget {
        api::ConfigTarget {
            environment: self.instance.environment.clone(),
            region: self.instance.region.clone(),
            labels: self.instance.labels.clone().into_iter().collect(),
        }
    }

    pub(super) fn watch_request(&self) -> api::WatchConfigRequest {
        api::WatchConfigRequest {
            application: self.application.clone(),
            document: self.document.clone(),
            target: Some(self.target()),
            format: "json".into(),
            ..api::WatchConfigRequest::default()
        }
    }

    pub(super) fn get_request(&self) -> api::GetConfigRequest {
        api::GetConfigRequest {
            application: self.application.clone(),
            document: self.document.clone(),
            target: Some(self.target()),
            format: "json".into(),
            ..api::GetConfigRequest::default()
        }
    }
}

/// The configuration of an application for one of its instances. Cheap to clone.
#[derive(Clone, Debug)]
#[must_use = "select a document with `document`"]
pub struct Configuration {
    client: Client,
    application: String,
    instance: Instance,
    cache: Option<PathBuf>,
}

impl Configuration {
    /// Sets the environment of the instance. Without it, only the layer `defaults` applies.
    pub fn environment(mut self, name: impl Into<String>) -> Self {
        self.instance.environment = name.into();
        self
    }

    /// Sets the region of the instance.
    pub fn region(mut self, name: impl Into<String>) -> Self {
        self.instance.region = name.into();
        self
    }

    /// Adds a label of the instance.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.instance.labels.insert(name.into(), value.into());
        self
    }

    /// Sets the name under which live values report to the cluster which content they use, for `meridian instances list` and
    /// drift detection. It must stay the same when the instance restarts. Processes with the same name are one instance.
    /// By default it is `MERIDIAN_INSTANCE` or the name of the host. With an empty name, live values do not report.
    pub fn instance(mut self, name: impl Into<String>) -> Self {
        self.instance.name = name.into();
        self
    }

    /// Live values have committed values only, also if a [rollout](crate::rollout) selects this instance. For programs that cannot
    /// replace a value later, and would keep that of an aborted rollout.
    pub fn committed_only(mut self) -> Self {
        self.instance.is_committed_only = true;
        self
    }

    /// Live values have one value for each flat name: of `server.port: 1` in the defaults and `server: {port: 2}` in an environment,
    /// only that of the environment. For programs that convert documents to properties or environment variables.
    pub fn flat_names(mut self) -> Self {
        self.instance.has_flat_names = true;
        self
    }

    /// Sets a folder in which live values store their last valid value, so that the program can start while no member
    /// is reachable. The folder is created with access for its owner only. By default, nothing is stored.
    pub fn cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.cache = Some(folder.into());
        self
    }

    /// Selects the names of the application's documents and the values of its secrets, which can only be followed. For `meridian run`.
    #[doc(hidden)]
    pub fn manifest(&self) -> Document {
        let mut manifest = self.document(&self.application);
        manifest.address.application = MANIFESTS.into();
        manifest.address.instance.is_for_secrets = true;
        manifest
    }

    /// Selects a document.
    pub fn document(&self, name: impl Into<String>) -> Document {
        Document {
            client: self.client.clone(),
            address: Address {
                application: self.application.clone(),
                document: name.into(),
                instance: self.instance.clone(),
            },
            cache: self.cache.clone(),
        }
    }
}

fn parse<T: DeserializeOwned>(answer: &api::GetConfigResponse) -> Result<T> {
    masks::reject("config get", &answer.masked, &answer.sha256, &answer.body)?;
    from_json(&answer.body)
        .map_err(|rejected| Error::of(Kind::NotAccepted, "config get", rejected.to_string()))
}

/// A document of an application, resolved for an instance.
#[derive(Clone, Debug)]
pub struct Document {
    pub(crate) client: Client,
    pub(crate) address: Address,
    pub(super) cache: Option<PathBuf>,
}

impl Document {
    /// Returns the current effective document. The read is linearizable: it includes all changes that were acknowledged
    /// before.
    pub async fn get<T: DeserializeOwned>(&self) -> Result<T> {
        parse(&self.client.config_get(self.address.get_request()).await?)
    }

    /// Like [`Document::get`], but reads the state of one member, which may lack only changes of the last `age`. If the member
    /// does not know whether it has all earlier ones, it asks the leader.
    pub async fn get_with_max_staleness<T: DeserializeOwned>(&self, age: Duration) -> Result<T> {
        let request = self.address.get_request();
        let answer = self.client.config_get_with_max_staleness(request, age);
        parse(&answer.await?)
    }

    /// Prepares a value that follows the document: see [`Live`](crate::config::Live).
    pub fn live<T: DeserializeOwned + Send + Sync + 'static>(self) -> LiveBuilder<T> {
        LiveBuilder::new(self, from_json)
    }

    /// Like [`Document::live_by`], for programs that need the bytes of binary secrets.
    pub fn live_from<T, E>(
        self,
        read: impl Fn(Content<'_>) -> Result<T, E> + Send + Sync + 'static,
    ) -> LiveBuilder<T>
    where
        T: Send + Sync + 'static,
        E: std::fmt::Display,
    {
        LiveBuilder::from_content(self, move |content| {
            read(content).map_err(|error| InvalidDocument::whole(error.to_string()))
        })
    }

    /// Like [`Document::live`], with a custom parser. `read` receives the document as canonical JSON. Its errors are
    /// logged, so they should not contain values of the document.
    pub fn live_by<T, E>(
        self,
        read: impl Fn(&[u8]) -> Result<T, E> + Send + Sync + 'static,
    ) -> LiveBuilder<T>
    where
        T: Send + Sync + 'static,
        E: std::fmt::Display,
    {
        self.live_from(move |content| read(content.json))
    }
}
