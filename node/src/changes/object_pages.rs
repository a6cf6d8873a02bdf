//! Many layers and schemas in one request, for the commands that work with directories.
//!
//! Each object passes the pipeline as the read that returns it alone, so permissions and audit
//! cannot differ. The page shares the request and one read barrier.

use meridian_domain::access::Action;
use meridian_domain::config::format::json;
use meridian_domain::config::name::Application;
use meridian_domain::config::query;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::query::Read;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;
use meridian_proto::api::v1::object_name::Name;
use meridian_proto::api::v1::{
    FlagStop, GetContentRequest, GetSchemaRequest, ObjectContent, ObjectName, SetPath, WrittenLayer,
};
use meridian_proto::api::{change, config, schema};
use prost::Message as _;

const OBJECTS_MAX: usize = 500;
/// A page ends with the object that reaches this size, so no object is too large for a page.
const BYTES_MAX: usize = 1 << 20;

/// Reads the first of these objects, at least one.
pub(super) async fn read(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    names: &[ObjectName],
) -> Result<Vec<ObjectContent>, RequestError> {
    let first = Reader { pipeline, ctx, is_first: true }.object(names.first()).await?;
    let mut bytes = first.encoded_len();
    let mut page = vec![first];

    let reader = Reader { pipeline, ctx, is_first: false };
    for name in names.iter().take(OBJECTS_MAX).skip(1) {
        if bytes >= BYTES_MAX {
            break;
        }
        // The next page begins with this object, and reports its error.
        let Ok(object) = reader.object(Some(name)).await else { break };
        bytes += object.encoded_len();
        page.push(object);
    }
    Ok(page)
}

struct Reader<'r> {
    pipeline: &'r Pipeline,
    ctx: &'r RequestContext,
    is_first: bool,
}

impl Reader<'_> {
    async fn object(&self, name: Option<&ObjectName>) -> Result<ObjectContent, RequestError> {
        let name = name.and_then(|it| it.name.as_ref());
        match name.ok_or(ConfigRejection::Incomplete { what: "an object" })? {
            Name::Application(name) => {
                let application = (!name.is_empty()).then(|| Application::new(name)).transpose()?;
                let query = query::Documents { application };
                let all = self.read(&query).await?;
                let own = all.iter().filter(|it| it.layer.application == query.application);
                let layers = own.map(config::listed).map(|listed| {
                    let stamp = listed.stamp.unwrap_or_default();
                    WrittenLayer {
                        layer: listed.layer,
                        revision: stamp.revision,
                        who: stamp.who,
                        change: stamp.change,
                    }
                });
                let layers = layers.collect();

                let stops =
                    self.read(&query::Stops { application: query.application.clone() }).await?;
                let stops = stops.iter().map(write_stop).collect();
                Ok(ObjectContent { layers, stops, ..ObjectContent::default() })
            }

            Name::Layer(layer) => {
                let query = config::content(&GetContentRequest {
                    layer: Some(layer.clone()),
                    when: None,
                    format: config::SOURCE.into(),
                })?;
                let found = self.read(&query).await?;
                let file = block_in_place(|| config::write_content(&found, config::SOURCE))?;
                Ok(ObjectContent {
                    body: file.body,
                    extension: file.extension,
                    is_source: file.is_source,
                    ..ObjectContent::default()
                })
            }

            Name::Schema(name) => {
                let query = schema::get(&GetSchemaRequest { schema: name.clone() })?;
                let body = String::from(self.read(&query).await?.source).into();
                Ok(ObjectContent { body, ..ObjectContent::default() })
            }
        }
    }

    async fn read<R: Read>(&self, query: &R) -> Result<R::Answer, RequestError> {
        let Self { pipeline, ctx, is_first } = *self;
        if is_first {
            return Ok(pipeline.read(ctx, query, Consistency::Linearizable).await?.content);
        }

        // A denial is recorded once: with the page that reports it.
        pipeline.permits(&pipeline.known_tenant(ctx)?, &ctx.requester, Action::Read(query))?;
        Ok(pipeline.read(ctx, query, Consistency::Serializable).await?.content)
    }
}

fn write_stop(stop: &query::ListedStop) -> FlagStop {
    let switch = &stop.switch;
    let repetition = [(switch.layer.clone(), switch.pointer(), switch.field.value(false))];
    let values =
        stop.values.as_deref().unwrap_or(&repetition).iter().map(|(layer, path, value)| SetPath {
            layer: Some(change::write_layer(layer)),
            path: path.to_string(),
            value: json::write(value),
        });
    FlagStop {
        layer: Some(change::write_layer(&stop.switch.layer)),
        flag: stop.switch.flag.to_string(),
        command: stop.switch.lifting_command(),
        change: stop.change.to_string(),
        needs_kill_switch: stop.values.is_none(),
        values: values.collect(),
    }
}
