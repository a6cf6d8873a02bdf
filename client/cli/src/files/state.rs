//! The configuration of a cluster, as far as it is compared with a directory.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::stream::{self, StreamExt as _};
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::config::format::json;
use meridian_domain::config::key::Key;
use meridian_domain::config::name as names;

use super::pages::{self, Denied};
use super::tree::{Application, Environment, LayerKey, Tree, api_layer, layer_key};
use crate::config::layer_file;
use crate::failure::Failure;

/// An object of configuration in a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConfigObject {
    Environment(String),
    Application(String),
    Schema(String),
    Binding(LayerKey),
    Document(LayerKey),
}

impl ConfigObject {
    /// The object that an edit of a directory sets or removes.
    pub(super) fn of(edit: &api::Edit) -> Option<Self> {
        use api::Edit;
        Some(match edit {
            Edit::SetEnvironment(api::SetEnvironment { name, .. })
            | Edit::RemoveEnvironment(name) => Self::Environment(name.clone()),
            Edit::SetApplication(api::SetApplication { name, .. })
            | Edit::RemoveApplication(name) => Self::Application(name.clone()),
            Edit::PutSchema(api::PutSchema { name, .. }) | Edit::RemoveSchema(name) => {
                Self::Schema(name.clone())
            }
            Edit::BindSchema(api::BindSchema { layer: Some(layer), .. })
            | Edit::UnbindSchema(layer) => Self::Binding(layer_key(layer)),
            Edit::SetContent(api::SetContent { layer, .. })
            | Edit::RemoveContent(api::RemoveContent { layer, .. }) => {
                Self::Document(layer_key(layer.as_ref()?))
            }
            _ => return None,
        })
    }

    /// The key of its row, under which the cluster stores what was applied. `None` for an invalid name, which the change reports.
    pub(super) fn key(&self) -> Option<Bytes> {
        let layer = |key| meridian_proto::api::change::layer(Some(&api_layer(key))).ok();
        let key = match self {
            Self::Environment(name) => Key::Environment(names::Environment::new(name).ok()?),
            Self::Application(name) => Key::Application(names::Application::new(name).ok()?),
            Self::Schema(name) => Key::Schema(names::SchemaName::new(name).ok()?),
            Self::Binding(key) => Key::Binding(layer(key)?),
            Self::Document(key) => Key::Content(layer(key)?),
        };
        Some(key.encode())
    }
}

impl std::fmt::Display for ConfigObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let layer_name = |(application, document, place): &LayerKey| {
            let application = if application.is_empty() { "*" } else { application };
            format!("{application}/{document} at {place}")
        };
        match self {
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::Application(name) => write!(f, "application {name}"),
            Self::Schema(name) => write!(f, "schema {name}"),
            Self::Binding(layer_key) => write!(f, "the schema of {}", layer_name(layer_key)),
            Self::Document(layer_key) => f.write_str(&layer_name(layer_key)),
        }
    }
}

/// The configuration of a cluster, with the author and change that last wrote each object.
#[derive(Debug, Default)]
pub(super) struct ClusterState {
    pub(super) tree: Tree,
    pub(super) stamps: BTreeMap<ConfigObject, api::ConfigStamp>,
    /// Changes of the directory whose names do not say so.
    pub(super) owned: BTreeSet<String>,
    /// Whether the cluster keeps the order and the files of layers, and what directories have applied.
    pub(super) keeps_files: bool,
}

impl ClusterState {
    /// Reads the configuration of a cluster. Content and schemas are only read if `desired` contains them; without
    /// `desired`, all are read.
    pub(super) async fn fetch(client: &Client, desired: Option<&Tree>) -> Result<Self, Failure> {
        let keeps_files = applied_files(client, "").await?.supported;
        let mut current = Self { keeps_files, ..Self::default() };
        let all = client.config_environments(api::ListEnvironmentsRequest {}).await?;
        for listed in all.environments {
            let environment = Environment::from(listed.state.unwrap_or_default());
            current.insert_stamp(ConfigObject::Environment(listed.name.clone()), listed.stamp);
            current.tree.environments.insert(listed.name, environment);
        }
        let all = client.config_applications(api::ListApplicationsRequest {}).await?;
        for listed in all.applications {
            let application = Application::from(listed.state.unwrap_or_default());
            current.insert_stamp(ConfigObject::Application(listed.name.clone()), listed.stamp);
            current.tree.applications.insert(listed.name, application);
        }
        current.schemas(client, desired).await?;
        current.documents(client, desired).await?;
        Ok(current)
    }

    /// Finds the changes of a directory that got a name from a user. Without the permission to read a change, it belongs to
    /// somebody else.
    pub(super) async fn find_owned(&mut self, client: &Client, owner: &str) {
        /// Maximum number of concurrent requests.
        const AT_ONCE: usize = 8;
        /// For more changes than these, pages of the history cost less: they have no values.
        const SINGLE_MAX: usize = 50;

        let is_generated = |name: &str| name.starts_with("c-") || name.starts_with("apply-");
        let mut named: BTreeSet<String> = self
            .stamps
            .values()
            .map(|it| it.change.clone())
            .filter(|it| !is_generated(it))
            .collect();
        let mut request = api::ChangeHistoryPageRequest { limit: 500, ..Default::default() };
        while named.len() > SINGLE_MAX
            && let Ok(page) = client.change_history_page(request.clone()).await
            && let Some(last) = page.changes.last()
            && last.revision != request.before_revision
        {
            request.before_revision = last.revision;
            let owned =
                page.changes.into_iter().filter(|it| named.remove(&it.id) && it.owner == owner);
            self.owned.extend(owned.map(|change| change.id));
        }

        let requests = stream::iter(named).map(|id| async move {
            let request = api::ChangeHistoryRequest { id, ..api::ChangeHistoryRequest::default() };
            client.change_history(request).await.map(|found| found.changes).unwrap_or_default()
        });
        let changes: Vec<_> = requests.buffer_unordered(AT_ONCE).collect().await;
        let owned = changes.into_iter().flatten().filter(|change| change.owner == owner);
        self.owned.extend(owned.map(|change| change.id));
    }

    /// Whether a change of the directory has written an object last. `prefix` is that of the names of its changes.
    pub(super) fn is_written_by(&self, prefix: &str, stamp: &api::ConfigStamp) -> bool {
        stamp.change.starts_with(prefix) || self.owned.contains(&stamp.change)
    }

    /// Reads the content of further layers, as far as the caller may.
    pub(super) async fn fetch_more(
        &mut self,
        client: &Client,
        is_wanted: impl Fn(&LayerKey) -> bool,
    ) -> Result<(), Failure> {
        let layers = self.stamps.keys().filter_map(|object| match object {
            ConfigObject::Document(key) if is_wanted(key) => Some(key.clone()),
            _ => None,
        });
        let missing: Vec<_> = layers.filter(|key| !self.tree.documents.contains_key(key)).collect();
        self.fetch_contents(client, &missing, Denied::IsSkipped).await
    }

    async fn fetch_contents(
        &mut self,
        client: &Client,
        keys: &[LayerKey],
        denied: Denied,
    ) -> Result<(), Failure> {
        let name = |key: &LayerKey| api::NamedObject::Layer(api_layer(key));
        pages::read(client, keys, name, denied, |key, found| {
            let api::ObjectContent { body, extension, is_source, .. } = found;
            let file = api::GetContentResponse { body, extension, is_source, ..Default::default() };
            let content = layer_file::content(&file)?;
            self.tree.originals.extend(content.source.map(|source| (key.clone(), source)));
            self.tree.documents.insert(key.clone(), json::write_in_order(&content.value));
            Ok(())
        })
        .await
    }

    pub(super) fn insert_stamp(&mut self, row: ConfigObject, stamp: Option<api::ConfigStamp>) {
        self.stamps.insert(row, stamp.unwrap_or_default());
    }

    async fn schemas(&mut self, client: &Client, desired: Option<&Tree>) -> Result<(), Failure> {
        let request = api::ListSchemasRequest { catalogue: false };
        let mut wanted = vec![];
        for listed in client.schema_list(request).await?.schemas {
            let stamp =
                listed.stamp.map(|stamp| api::ConfigStamp { revision: listed.revision, ..stamp });
            self.insert_stamp(ConfigObject::Schema(listed.name.clone()), stamp);
            if desired.is_none_or(|desired| desired.schemas.contains_key(&listed.name)) {
                wanted.push(listed.name);
            }
        }

        let name = |name: &String| api::NamedObject::Schema(name.clone());
        pages::read(client, &wanted, name, Denied::Fails, |name, found| {
            self.tree
                .schemas
                .insert(name.clone(), String::from_utf8_lossy(&found.body).into_owned());
            Ok(())
        })
        .await?;

        let all = client.schema_bindings(api::ListBoundRequest {}).await?;
        for binding in all.bindings {
            // Bindings of raw keys are not part of a directory.
            if let Some(api::Bound::Layer(at)) = &binding.bound {
                self.insert_stamp(ConfigObject::Binding(layer_key(at)), binding.stamp);
                self.tree.bindings.insert(layer_key(at), binding.schema);
            }
        }
        Ok(())
    }

    async fn documents(&mut self, client: &Client, desired: Option<&Tree>) -> Result<(), Failure> {
        let mut applications = vec![String::new()];
        applications.extend(self.tree.applications.keys().cloned());

        let mut wanted = vec![];
        let name = |name: &String| api::NamedObject::Application(name.clone());
        pages::read(client, &applications, name, Denied::Fails, |_, found| {
            self.tree.stops.extend(found.stops);
            for api::WrittenLayer { layer, revision, who, change } in found.layers {
                let key = layer_key(&layer.unwrap_or_default());
                let stamp = api::ConfigStamp { revision, who, change, ..Default::default() };
                self.insert_stamp(ConfigObject::Document(key.clone()), Some(stamp));
                if desired.is_none_or(|desired| desired.documents.contains_key(&key)) {
                    wanted.push(key);
                }
            }
            Ok(())
        })
        .await?;

        self.fetch_contents(client, &wanted, Denied::Fails).await
    }
}

/// What an owner has applied last. Members of earlier versions have nothing.
pub(super) async fn applied_files(
    client: &Client,
    owner: &str,
) -> Result<api::ListAppliedFilesResponse, Failure> {
    match client.change_applied_files(api::ListAppliedFilesRequest { owner: owner.into() }).await {
        Err(error) if *error.kind() == Kind::Unsupported => {
            Ok(api::ListAppliedFilesResponse::default())
        }
        answer => Ok(answer?),
    }
}
