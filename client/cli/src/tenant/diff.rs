//! `meridian tenant diff`: compares the configuration, the secrets and the keys of two tenants.
//!
//! Only names are shown. Both tenants are read in key order, one page at a time, so their size does not matter.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use meridian_client::config::api;
use meridian_client::secret::Secret;
use meridian_client::{Client, KeyValue, Keys, Pages};
use serde_json::json;

use super::swap;
use crate::config::ChangeOptions;
use crate::failure::Failure;
use crate::files::{ConfigObject, Tree, read_configuration};
use crate::out::Out;

/// How an object differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    /// Only the first tenant has it.
    Removed,
    /// Only the second tenant has it.
    Added,
    Changed,
}

impl Difference {
    fn sign(self) -> &'static str {
        match self {
            Self::Removed => "-",
            Self::Added => "+",
            Self::Changed => "~",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::Added => "added",
            Self::Changed => "changed",
        }
    }
}

/// Prints all differences between two tenants.
pub(super) async fn run(
    [first_name, second_name]: [&str; 2],
    first: &Client,
    second: &Client,
    out: &mut Out,
) -> Result<(), Failure> {
    let before = read_configuration(first).await?;
    let after = read_configuration(second).await?;
    warn_of_swap(first, first_name, second_name, out).await;
    warn_of_swap(second, second_name, first_name, out).await;

    let mut count = 0;
    let objects = configuration(&before, &after).into_iter();
    let mut objects: Vec<_> = objects.map(|(object, how)| (object.to_string(), how)).collect();
    maps(&mut objects, &raw_bindings(first).await?, &raw_bindings(second).await?, |name| name);
    maps(&mut objects, &stops(&before), &stops(&after), |name| name);
    for (name, difference) in objects {
        show(out, "configuration", &name, difference)?;
        count += 1;
    }
    for (name, difference) in secrets(first, second).await? {
        show(out, "secret", &name, difference)?;
        count += 1;
    }

    let (mut before, mut after) = (Cursor::new(first), Cursor::new(second));
    loop {
        before.fill().await?;
        after.fill().await?;
        let Some((kv, difference)) = next_key(&mut before.page, &mut after.page) else {
            break;
        };
        if let Some(difference) = difference {
            let name = out.cell(&kv.key);
            show(out, "key", &name, difference)?;
            count += 1;
        }
    }
    out.note(match count {
        0 => "no differences".to_owned(),
        1 => "1 difference".to_owned(),
        _ => format!("{count} differences"),
    })?;
    Ok(())
}

/// Prints what the member would tell those who agree to a swap. A failure must not hide the
/// differences, and nobody must take the lack of warnings for a result.
async fn warn_of_swap(client: &Client, tenant: &str, other: &str, out: &Out) {
    let agreement =
        ChangeOptions::default().change_set("", vec![api::Edit::AllowExchange(other.into())]);
    let change = Some(api::Planned::Set(agreement));
    let reason = match client.change_plan(api::PlanChangeRequest { change }).await {
        Ok(plan) => {
            let description = plan.description.unwrap_or_default();
            if description.hints.iter().any(|hint| hint.kind == swap::AGREEMENT) {
                return swap::warn(out, tenant, &description);
            }
            "the member has an earlier version".into()
        }
        Err(error) => Failure::from(error).short_message(),
    };
    let text = format!(
        "a swap can switch flags on and lower approvals in tenant {tenant}, which was not checked: \
         {reason}"
    );
    swap::warn_of_gap(out, tenant, &text);
}

/// The schema and the format of each binding of raw keys.
async fn raw_bindings(client: &Client) -> Result<BTreeMap<String, [String; 2]>, Failure> {
    let all = client.schema_bindings(api::ListBoundRequest {}).await?.bindings;
    let each = all.into_iter().filter_map(|binding| {
        let Some(api::Bound::Keys(keys)) = binding.bound else { return None };
        let star = if keys.prefix { "*" } else { "" };
        let name = format!("schema of keys {}{star}", keys.key.escape_ascii());
        Some((name, [binding.schema, binding.format]))
    });
    Ok(each.collect())
}

/// The stops, with the commands that lift them: only these distinguish the two switches of a flag.
fn stops(tree: &Tree) -> BTreeMap<String, BTreeSet<&str>> {
    let mut found: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for api::FlagStop { layer, flag, command, .. } in &tree.stops {
        let Some(api::ConfigLayer { application, place, .. }) = layer else { continue };
        let application = if application.is_empty() { "*" } else { application };
        let name = format!("stop of flag {application}/{flag} at {place}");
        found.entry(name).or_default().insert(command);
    }
    found
}

/// Operators of the cluster have no access to a tenant, which a denial does not tell them.
pub(super) fn name_role(failure: Failure) -> Failure {
    if failure.error_code() == Some("AUTH_FAILED") {
        return failure.hint(
            "each tenant has its own users, and a restored one has none: the user and its password \
             must exist in both tenants, with the role meridian:reader\nor use a certificate that \
             may read both, such as the one of `tenant restore --admin`",
        );
    }
    if failure.error_code() != Some("PERMISSION_DENIED") {
        return failure;
    }
    failure.hint(
        "a comparison needs the role meridian:reader in both tenants, also for administrators of \
         the cluster; a tenant's administrator grants it with `meridian access bind add`",
    )
}

/// The secrets whose current versions differ. A restore keeps versions, so no value is revealed.
async fn secrets(first: &Client, second: &Client) -> Result<Vec<(String, Difference)>, Failure> {
    let by_name = |all: Vec<Secret>| -> BTreeMap<String, CurrentVersion> {
        all.into_iter().map(|secret| (secret.name.clone(), CurrentVersion(secret))).collect()
    };
    let (before, after) = (by_name(first.secrets("").await?), by_name(second.secrets("").await?));
    let mut found = vec![];
    maps(&mut found, &before, &after, |name| name);
    Ok(found)
}

/// Compares secrets by the version that programs get.
struct CurrentVersion(Secret);

impl PartialEq for CurrentVersion {
    fn eq(&self, Self(other): &Self) -> bool {
        let current = |secret: &Secret| {
            let found = secret.versions.iter().find(|version| version.label == "CURRENT");
            found.map(|version| (version.number, version.created))
        };
        // An erasure keeps the versions of a secret that a document refers to.
        let is_erased = self.0.versions == other.versions && self.0.changed != other.changed;
        current(&self.0) == current(other) && !is_erased
    }
}

fn show(out: &mut Out, kind: &str, name: &str, difference: Difference) -> Result<(), Failure> {
    let json = json!({"kind": kind, "name": name, "difference": difference.name()});
    out.done(&json, format!("{} {kind} {name}", difference.sign()))
}

/// The keys of a tenant in order.
struct Cursor {
    pages: Pages,
    page: VecDeque<KeyValue>,
}

impl Cursor {
    fn new(client: &Client) -> Self {
        Self { pages: client.pages(Keys::all()), page: VecDeque::new() }
    }

    /// Reads the next page if the last one is finished.
    async fn fill(&mut self) -> Result<(), Failure> {
        while self.page.is_empty() {
            match self.pages.next().await? {
                Some(page) => self.page.extend(page),
                None => break,
            }
        }
        Ok(())
    }
}

/// Takes the lowest key of both tenants. Returns it with its difference, if any.
fn next_key(
    before: &mut VecDeque<KeyValue>,
    after: &mut VecDeque<KeyValue>,
) -> Option<(KeyValue, Option<Difference>)> {
    let order = match (before.front(), after.front()) {
        (None, None) => return None,
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (Some(before), Some(after)) => before.key.cmp(&after.key),
    };
    match order {
        Ordering::Less => Some((before.pop_front()?, Some(Difference::Removed))),
        Ordering::Greater => Some((after.pop_front()?, Some(Difference::Added))),
        Ordering::Equal => {
            let (before, after) = (before.pop_front()?, after.pop_front()?);
            let is_changed = before.value != after.value;
            Some((after, is_changed.then_some(Difference::Changed)))
        }
    }
}

fn configuration(before: &Tree, after: &Tree) -> Vec<(ConfigObject, Difference)> {
    let mut found = vec![];
    maps(&mut found, &before.environments, &after.environments, ConfigObject::Environment);
    maps(&mut found, &before.applications, &after.applications, ConfigObject::Application);
    maps(&mut found, &before.schemas, &after.schemas, ConfigObject::Schema);
    maps(&mut found, &before.bindings, &after.bindings, ConfigObject::Binding);
    maps(&mut found, &before.documents, &after.documents, ConfigObject::Document);
    found
}

fn maps<K: Ord + Clone, V: PartialEq, O>(
    found: &mut Vec<(O, Difference)>,
    before: &BTreeMap<K, V>,
    after: &BTreeMap<K, V>,
    object: impl Fn(K) -> O,
) {
    for (key, value) in before {
        let difference = match after.get(key) {
            None => Difference::Removed,
            Some(other) if other != value => Difference::Changed,
            Some(_) => continue,
        };
        found.push((object(key.clone()), difference));
    }
    let added = after.keys().filter(|key| !before.contains_key(*key));
    found.extend(added.map(|key| (object(key.clone()), Difference::Added)));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(all: &[(&str, &str)]) -> VecDeque<KeyValue> {
        let kv = |(key, value): &(&str, &str)| KeyValue {
            key: (*key).to_owned().into(),
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            value: (*value).to_owned().into(),
            lease: 0,
        };
        all.iter().map(kv).collect()
    }

    #[test]
    fn keys_are_compared_in_order() {
        let mut before = keys(&[("a", "1"), ("b", "1"), ("c", "1")]);
        let mut after = keys(&[("b", "1"), ("c", "2"), ("d", "1")]);
        let mut found = vec![];
        while let Some((kv, difference)) = next_key(&mut before, &mut after) {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            found.extend(difference.map(|difference| format!("{}{key}", difference.sign())));
        }
        assert_eq!(found, ["-a", "~c", "+d"]);
    }
}
