//! The documents through which instances get a rotated secret.

use std::collections::BTreeSet;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, Document, SecretName};
use meridian_configuration::outcome::Outcome;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::verb::Verb;
use meridian_core::view::View;

/// A document, as an instance asks for it.
pub type DocumentUse<'a> = (&'a Application, &'a Document, &'a Target);

/// Selects the uses that get the value of exactly this secret. Only for the cluster itself.
#[derive(Debug)]
pub struct UsesWithSecret<'a> {
    pub secret: &'a SecretName,
    pub uses: BTreeSet<DocumentUse<'a>>,
}

impl<'a> Read for UsesWithSecret<'a> {
    type Answer = BTreeSet<DocumentUse<'a>>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let has_secret = |(application, document, target): &DocumentUse<'_>| {
            let outcome = Outcome::of(call.view, application, document, target);
            let found = outcome.secrets();
            found.is_some_and(|found| found.secrets.iter().any(|it| it.name == *self.secret))
        };
        Ok(self.uses.iter().copied().filter(has_secret).collect())
    }
}
