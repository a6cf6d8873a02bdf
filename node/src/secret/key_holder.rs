//! What happens to the keys of tenants when the root key of the cluster changes or is lost.

use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::keys::rewrap_tenant_keys;
use meridian_domain::intent::Intent;
use meridian_domain::secret::read::List;
use meridian_domain::secret::rows;
use meridian_domain::secret::tokens::all_tokens;
use meridian_domain::secret::write::{KeysChange, TenantKeysWrite};
use meridian_member::pipeline::{Consistency, Pipeline, RequestContext};
use meridian_proto::api::v1::LostSecrets;
use meridian_server::hooks::{KeyHolder, Pending};

pub(super) struct TenantKeys {
    pub(super) pipeline: Arc<Pipeline>,
}

impl KeyHolder for TenantKeys {
    fn rewrap(&self) -> Pending<'_, usize> {
        Box::pin(rewrap_tenant_keys(&self.pipeline))
    }

    fn forget_destroyed(&self) {
        Secrets::new(&self.pipeline).forget_destroyed_keys();
    }

    fn protected_data(&self) -> Pending<'_, Vec<LostSecrets>> {
        Box::pin(async move {
            let mut all = vec![];
            for tenant in self.pipeline.store.tenants() {
                let name = tenant.record().name.clone();
                let ctx = self.pipeline.system_context(name.clone());
                let list = List::default();
                let secrets = self.pipeline.read(&ctx, &list, Consistency::Serializable).await?;
                let (secrets, tokens) = (secrets.content.len(), all_tokens(&tenant.view())?.len());
                if secrets + tokens > 0 {
                    let (secrets, tokens) = (secrets as u64, tokens as u64);
                    all.push(LostSecrets { tenant: name.to_string(), secrets, tokens });
                }
            }
            Ok(all)
        })
    }

    fn delete_all<'a>(&'a self, caller: &'a RequestContext) -> Pending<'a, ()> {
        Box::pin(async move {
            for tenant in self.pipeline.store.tenants() {
                let Some((_, replaces)) = rows::tenant_keys(&tenant.view())? else {
                    continue;
                };
                let mut ctx = self.pipeline.system_context(tenant.record().name.clone());
                ctx.reason = match &*caller.reason {
                    "" => "the keys of the cluster are lost".into(),
                    reason => reason.into(),
                };
                let write = TenantKeysWrite { change: KeysChange::Rotate, keys: None, replaces };
                self.pipeline.write(&ctx, Intent::feature(write)).await?;
            }
            Ok(())
        })
    }
}
