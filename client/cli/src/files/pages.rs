//! Reads many layers and schemas: in pages, or one by one from members of earlier versions.

use meridian_client::config::api::{self, NamedObject};
use meridian_client::{Client, Error, Kind};

use crate::config::layer_file;
use crate::failure::Failure;

const NAMES_MAX: usize = 500;

/// What happens with an object that the caller may not read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Denied {
    Fails,
    IsSkipped,
}

/// Passes each key with the content of its object to `take`.
pub(super) async fn read<K>(
    client: &Client,
    mut keys: &[K],
    name: impl Fn(&K) -> NamedObject,
    denied: Denied,
    mut take: impl FnMut(&K, api::ObjectContent) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut has_pages = true;
    while let Some(first) = keys.first() {
        let page = if has_pages {
            let names =
                keys.iter().take(NAMES_MAX).map(|key| api::ObjectName { name: Some(name(key)) });
            let request = api::ReadObjectsRequest { objects: names.collect() };
            client.change_read_objects(request).await.map(|page| page.objects)
        } else {
            read_one(client, name(first)).await.map(|object| vec![object])
        };

        let count = match page {
            Ok(page) if page.is_empty() => {
                return Err(Failure::general("a member returned an empty page of configuration"));
            }
            Ok(page) => {
                let count = page.len();
                keys.iter().zip(page).try_for_each(|(key, object)| take(key, object))?;
                count
            }
            Err(error) if has_pages && *error.kind() == Kind::Unsupported => {
                has_pages = false;
                0
            }
            Err(error) if denied == Denied::IsSkipped && *error.kind() == Kind::Denied => 1,
            Err(error) => return Err(error.into()),
        };
        keys = keys.get(count..).unwrap_or_default();
    }
    Ok(())
}

async fn read_one(client: &Client, name: NamedObject) -> Result<api::ObjectContent, Error> {
    let mut found = api::ObjectContent::default();
    match name {
        NamedObject::Application(application) => {
            let request = api::ListDocumentsRequest { application: application.clone() };
            for listed in client.config_documents(request).await?.layers {
                let api::ConfigStamp { revision, who, change, .. } =
                    listed.stamp.unwrap_or_default();
                if listed.layer.as_ref().is_some_and(|layer| layer.application == application) {
                    found.layers.push(api::WrittenLayer {
                        layer: listed.layer,
                        revision,
                        who,
                        change,
                    });
                }
            }
        }
        NamedObject::Layer(layer) => {
            let file = layer_file::request(client, &layer).await?;
            (found.body, found.extension, found.is_source) =
                (file.body, file.extension, file.is_source);
        }
        NamedObject::Schema(schema) => {
            found.body = client.schema_get(api::GetSchemaRequest { schema }).await?.body;
        }
    }
    Ok(found)
}
