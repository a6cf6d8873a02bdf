//! `meridian access who`: the people, groups and tokens with a permission.

use clap::Args;
use meridian_client::Client;
use meridian_client::access::{HolderList, Verb, Verbs};
use serde_json::{Value, json};

use super::grant::parse_verb;
use super::scope::CheckedScopeArgs;
use crate::failure::Failure;
use crate::out::Out;

/// Lists who has at least one of these permissions.
#[derive(Debug, Args)]
pub(super) struct Who {
    /// The permissions, separated by commas, for example write,bypass
    #[arg(value_parser = parse_verbs)]
    verbs: Verbs,
    #[command(flatten)]
    on: CheckedScopeArgs,
}

fn parse_verbs(text: &str) -> Result<Verbs, String> {
    let verbs: Result<Vec<Verb>, String> = text.split(',').map(parse_verb).collect();
    Ok(Verbs::of(&verbs?))
}

impl Who {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let verbs: Vec<Verb> = self.verbs.iter().collect();
        let list = client.access_holders(&verbs, self.on.scope().as_ref()).await?;
        let holders = list.holders.iter().map(|holder| {
            let verbs = holder.verbs.iter();
            let verbs = verbs.map(|(verb, role)| json!({"verb": verb.name(), "role": role}));
            json!({
                "subject": holder.subject.to_string(),
                "verbs": verbs.collect::<Vec<Value>>(),
                "issued_to": holder.issued_to,
            })
        });
        let holders: Vec<Value> = holders.collect();
        let json = json!({
            "holders": holders,
            "holders_total": list.count,
            "enforced": !list.everybody,
        });
        out.show(&json, |out| {
            let rows = list.holders.iter().map(|holder| {
                let verbs = holder.verbs.iter().map(|(verb, role)| match role {
                    Some(role) => format!("{} ({role})", verb.name()),
                    None => verb.name().to_owned(),
                });
                let issued_to = holder.issued_to.as_deref().unwrap_or_default();
                vec![
                    holder.subject.to_string(),
                    issued_to.to_owned(),
                    verbs.collect::<Vec<String>>().join(", "),
                ]
            });
            let rows: Vec<Vec<String>> = everybody(&list, &verbs).into_iter().chain(rows).collect();
            out.table(&["SUBJECT", "ISSUED TO", "PERMISSIONS"], rows)?;
            if list.count > list.holders.len() {
                out.line(format!("and {} more", list.count - list.holders.len()))?;
            }
            Ok(())
        })
    }
}

/// The row for all callers while permissions are not enforced.
fn everybody(list: &HolderList, verbs: &[Verb]) -> Option<Vec<String>> {
    let names: Vec<&str> = verbs.iter().map(|verb| verb.name()).collect();
    let verbs = format!("{} (authentication is disabled)", names.join(", "));
    list.everybody.then(|| vec!["everybody".to_owned(), String::new(), verbs])
}
