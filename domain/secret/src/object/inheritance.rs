//! How inheritance affects a write of an object. Vault's namespaces inherit nothing, so its clients do not expect it.

use std::collections::BTreeMap;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::name::{Environment, SecretName};
use meridian_configuration::paths::secret_path;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::state::ObjectState;
use super::write::ObjectWrite;

/// Reads the present inheritance of the object of a write, with the permission for that write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadInheritance(pub ObjectWrite);

/// It has only names that the caller may see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inheritance {
    /// The keys that the environment inherits.
    pub inherited: Vec<Box<str>>,
    /// The environments below this one that have values of their own, with these keys.
    pub overridden: BTreeMap<Environment, Vec<Box<str>>>,
}

impl Read for ReadInheritance {
    type Answer = Inheritance;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(self.0.required_for_object())
    }

    fn answer(&self, call: Call<'_>) -> Result<Inheritance, Rejection> {
        let ObjectWrite { path, environment, .. } = &self.0;
        let (reader, visibility) = (RowReader::of(call.view), Visibility::of(call.principal));
        let state = ObjectState::read(&reader, path, environment.as_ref())?;
        let may = |verb, name: &SecretName| visibility.allows_path(verb, secret_path(name));
        let is_visible = |name: &SecretName| may(Verb::ReadMeta, name) || may(Verb::Reveal, name);
        let mut found = Inheritance::default();
        for key in state.keys.iter().filter(|key| key.secret.name.environment != *environment) {
            let here = key.secret.name.at(environment.clone());
            found.inherited.extend(is_visible(&here).then(|| key.spelling.clone()));
        }
        let resolver = Resolver::new(&reader);
        for (name, key) in state.secrets()? {
            let Some(other) = name.environment.as_ref().filter(|_| is_visible(&name)) else {
                continue;
            };
            let Some(lineage) = resolver.lineage_if_exists(Some(other))? else { continue };
            let is_below =
                environment.as_ref().is_none_or(|own| own != other && lineage.contains(own));
            if is_below && state.current(&lineage, &name)?.is_some_and(|it| it.name == name) {
                found.overridden.entry(other.clone()).or_default().push(state.spelling(&key));
            }
        }
        Ok(found)
    }
}
