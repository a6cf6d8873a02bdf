//! The key service: browses the keys of etcd's clients ([`meridian_domain::browse`]), and their [`versions`].

mod versions;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::answer;
use meridian_domain::browse::{Level, ListedKey, PageStart, Search};
use meridian_domain::kv::LeaseId;
use meridian_domain::query::Read;
use meridian_domain::words::Words;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::api::v1;
use meridian_proto::api::v1::key_service_server::KeyService;
use meridian_proto::api::v1::{
    DiffKeysRequest, DiffKeysResponse, KeyFolder, KeyHistoryRequest, KeyHistoryResponse,
    ListKeysRequest, ListKeysResponse, RestoreKeysRequest, RestoreKeysResponse, SearchKeysRequest,
    SearchKeysResponse,
};
use tonic::{Request, Response};

const SEPARATOR: &str = "/";

pub struct Keys {
    pipeline: Arc<Pipeline>,
}

impl Keys {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    async fn read<T, R: Read>(
        &self,
        request: &Request<T>,
        read: R,
    ) -> Result<answer::Answer<R::Answer>, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let answer = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        answer.await
    }
}

fn listed(key: ListedKey) -> v1::ListedKey {
    let ListedKey { kv, value_bytes } = key;
    v1::ListedKey {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: lease_text(kv.lease),
        value_bytes: value_bytes.map(|bytes| bytes as u64),
    }
}

fn lease_text(lease: LeaseId) -> String {
    if lease == 0 { String::new() } else { format!("{lease:x}") }
}

#[meridian_macros::async_service]
impl KeyService for Keys {
    async fn list(&self, request: Request<ListKeysRequest>) -> Answer<ListKeysResponse> {
        let wanted = request.get_ref().clone();
        let separator = match wanted.separator.as_str() {
            "" => SEPARATOR.into(),
            _ => wanted.separator.into(),
        };
        let level = Level {
            prefix: wanted.prefix,
            separator,
            page: PageStart { cursor: wanted.cursor, limit: wanted.limit as usize },
        };
        let answer::Answer { revision, content } = self.read(&request, level).await?;
        let folders = content
            .folders
            .into_iter()
            .map(|folder| KeyFolder { prefix: folder.prefix, keys: folder.keys_count });
        Ok(Response::new(ListKeysResponse {
            folders: folders.collect(),
            keys: content.keys.into_iter().map(listed).collect(),
            next: content.next,
            keys_total: content.keys_count,
            revision,
        }))
    }

    async fn search(&self, request: Request<SearchKeysRequest>) -> Answer<SearchKeysResponse> {
        let wanted = request.get_ref().clone();
        let search = Search {
            prefix: wanted.prefix,
            words: Words::new(&wanted.text),
            allows_errors: wanted.allow_typing_errors,
            page: PageStart { cursor: wanted.cursor, limit: wanted.limit as usize },
        };
        let answer::Answer { revision, content } = self.read(&request, search).await?;
        Ok(Response::new(SearchKeysResponse {
            keys: content.keys.into_iter().map(listed).collect(),
            next: content.next,
            revision,
        }))
    }

    async fn history(&self, request: Request<KeyHistoryRequest>) -> Answer<KeyHistoryResponse> {
        Ok(Response::new(self.read_history(&request).await?))
    }

    async fn diff(&self, request: Request<DiffKeysRequest>) -> Answer<DiffKeysResponse> {
        Ok(Response::new(self.read_diff(&request).await?))
    }

    async fn restore(&self, request: Request<RestoreKeysRequest>) -> Answer<RestoreKeysResponse> {
        Ok(Response::new(self.restore_keys(&request).await?))
    }
}
