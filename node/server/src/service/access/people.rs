//! The methods for the table of people. Each first stores the callers that this member has just seen, so that it finds them.

use meridian_data_plane::service::Answer;
use meridian_member::people::store_newcomers;
use meridian_member::status::RequestError;
use meridian_store::access::change::AccessChange;
use meridian_store::access::people::Person;
use meridian_store::access::query::{self, Page};
use meridian_store::revision::Revision;
use meridian_store_proto::api::{access as wire, v1};
use tonic::{Request, Response};

use super::{Access, page_start};

impl Access {
    /// Disables, enables or deletes a person. Returns the revision, and the consequences if the caller may see them.
    pub(super) async fn change_person<T>(
        &self,
        request: &Request<T>,
        change: AccessChange,
    ) -> Result<(Revision, Option<v1::Departure>), RequestError> {
        self.add_newcomers(request).await?;
        let preview = self.read_unasked(request, self.details.preview_of(change.clone())).await;
        let departure = preview.and_then(|it| it.departure.as_ref().map(wire::departure));
        Ok((self.change(request, change).await?, departure))
    }

    pub(super) async fn add_newcomers<T>(&self, request: &Request<T>) -> Result<(), RequestError> {
        let tenant = self.pipeline.context(request)?.tenant;
        store_newcomers(&self.pipeline, Some(&tenant)).await;
        Ok(())
    }

    pub(super) async fn people(
        &self,
        request: Request<v1::ListPeopleRequest>,
    ) -> Answer<v1::ListPeopleResponse> {
        self.add_newcomers(&request).await?;
        let v1::ListPeopleRequest { page, name } = request.get_ref().clone();
        let Page { rows, next } = if name.is_empty() {
            self.pipeline.read_for(&request, query::PersonPage(page_start(page))).await?
        } else {
            let person = self.pipeline.read_for(&request, query::Person(name.into())).await?;
            Page { rows: vec![person], next: bytes::Bytes::new() }
        };
        Ok(Response::new(v1::ListPeopleResponse {
            people: rows.iter().map(wire::person).collect(),
            next,
        }))
    }

    pub(super) async fn unlink(
        &self,
        request: Request<v1::UnlinkIdentityRequest>,
    ) -> Answer<v1::UnlinkIdentityResponse> {
        self.add_newcomers(&request).await?;
        let v1::UnlinkIdentityRequest { person, identity } = request.get_ref();
        let change = AccessChange::IdentityUnlink {
            person: (**person).into(),
            identity: (**identity).into(),
        };
        let revision = self.change(&request, change).await?;
        let tenant = self.pipeline.known_tenant(&self.pipeline.context(&request)?)?;
        let named = Person::find(&tenant.view(), identity)?.identities;
        let waits_for_second_person =
            named.first().is_some_and(|known| !known.unlink_requested_by.is_empty());
        Ok(Response::new(v1::UnlinkIdentityResponse { revision, waits_for_second_person }))
    }
}
