//! The configuration of a backup as ordinary changes, for clusters that do not accept its rows.

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::access::Principal;
use meridian_domain::change::switches;
use meridian_domain::config::binding::rows::SchemaRef;
use meridian_domain::config::format::json;
use meridian_domain::config::query::{self, BindingSubject, When};
use meridian_domain::config::reader::{Draft, RowReader};
use meridian_domain::config::stop::SwitchRow;
use meridian_domain::query::{Call, Read as _};
use meridian_domain::rejection::Rejection;
use meridian_domain::view::View;
use meridian_proto::api::change::{write_application, write_environment, write_layer};

use super::edits_for_empty_tenant;
use super::steps::{Steps, commit, is_too_large, may_fit};
use super::tree::{Tree, layer_key};
use crate::config::ChangeOptions;
use crate::failure::Failure;

impl Tree {
    /// Reads the configuration as `export` reads that of a cluster.
    pub(crate) fn of_view(view: &dyn View) -> Result<Self, Rejection> {
        let call = Call::new(view, &Principal::System, 0);
        let mut tree = Self::default();
        for (name, state, _) in query::Environments.answer(call)? {
            let environment = write_environment(&state).into();
            tree.environments.insert(name.to_string(), environment);
        }
        let mut applications = vec![None];
        for (name, state, _) in query::Applications.answer(call)? {
            let application = write_application(&state).into();
            tree.applications.insert(name.to_string(), application);
            applications.push(Some(name));
        }
        for listed in query::Schemas.answer(call)? {
            let name = listed.name.to_string();
            let schema = SchemaRef::Tenant(listed.name, None);
            let found = query::Schema { schema }.answer(call)?;
            tree.schemas.insert(name, found.source.into());
        }
        for binding in query::Bindings.answer(call)? {
            // Bindings of raw keys are not part of a directory.
            if let BindingSubject::Layer(layer) = &binding.subject {
                let layer = layer_key(&write_layer(layer));
                tree.bindings.insert(layer, binding.schema.to_string());
            }
        }
        for application in applications {
            let documents = query::Documents { application: application.clone() };
            for listed in documents.answer(call)? {
                // The list of an application contains the documents for all applications, too.
                if listed.layer.application != application {
                    continue;
                }
                let key = layer_key(&write_layer(&listed.layer));
                let content = query::Content { layer: listed.layer, when: When::Now };
                let content = content.answer(call)?;
                tree.originals.extend(content.source.map(|source| (key.clone(), source)));
                tree.documents.insert(key, json::write_in_order(&content.value));
            }
        }
        Ok(tree)
    }

    /// The edits that repeat the stops of a tenant. Those without a flag or an environment are left out.
    pub(crate) fn stops_of_view(view: &dyn View) -> Result<Vec<api::Edit>, Rejection> {
        let reader = RowReader::of(view);
        let mut edits = vec![];
        for (switch, value) in switches::replay(&reader, SwitchRow::all(&reader, None)?)? {
            if switches::can_stop(&Draft::over(&reader), &switch)? {
                edits.push(api::Edit::SetPath(api::SetPath {
                    layer: Some(write_layer(&switch.layer)),
                    path: switch.pointer().to_string(),
                    value: json::write(&value),
                }));
            }
        }
        Ok(edits)
    }

    /// Creates the configuration in an empty tenant, and then its stops.
    pub(crate) async fn restore(
        &self,
        client: &Client,
        stops: &[api::Edit],
        reason: &str,
    ) -> Result<(), Failure> {
        let edits = edits_for_empty_tenant(self);
        let all = [&edits[..], stops].concat();
        let change = |id: &str, edits| api::ChangeSet {
            reason: reason.into(),
            ..ChangeOptions::default().change_set(id, edits)
        };

        if !all.is_empty() && may_fit(&all) {
            let whole = api::CommitChangeRequest { change: Some(change("restore", all)) };
            match client.change_commit(whole).await.map_err(Failure::from) {
                Err(failure) if is_too_large(&failure) => {}
                answer => return answer.map(drop),
            }
        }

        // A protected environment would refuse the steps that follow it.
        let empty = Self::default();
        let mut steps = Steps::new(edits, self, &empty);
        steps.append(stops);
        steps.protect_last(&empty);
        let step = |edits| change(&format!("restore-{:08x}", rand::random::<u32>()), edits);
        commit::all(client, steps, step).await?;
        Ok(())
    }
}
