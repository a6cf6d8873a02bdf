//! Ranges, counts and transactions.

use meridian_client::{
    Client, Compare, Delete, Error, Keys, Op, OpAnswer, Order, Put, Range, RangeResult, SortBy, Txn,
};
use serde_json::{Value, json};

use crate::keys::entry;
use crate::text;

/// The keys that a command or an operation selects.
pub fn selected(command: &Value) -> Keys {
    let key = text(command, "key");
    match command["end"].as_str() {
        Some(end) => Keys::range(key, end),
        None if command["prefix"] == true => Keys::prefix(key),
        None => Keys::one(key),
    }
}

fn with_options<C>(range: Range<C>, command: &Value) -> Range<C> {
    let by = match text(command, "order") {
        "create" => SortBy::CreateRevision,
        "mod" => SortBy::ModRevision,
        "version" => SortBy::Version,
        "value" => SortBy::Value,
        _ => SortBy::Key,
    };
    let order = if command["descending"] == true { Order::Descending } else { Order::Ascending };

    let number = |name: &str| command[name].as_i64().unwrap_or_default();
    let range = range.sort(by, order).limit(number("limit")).revision(number("revision"));
    if command["keys_only"] == true { range.keys_only() } else { range }
}

fn shown(found: &RangeResult) -> Value {
    let entries: Vec<Value> = found.kvs.iter().map(entry).collect();
    json!({"entries": entries, "count": found.count, "more": found.more, "revision": found.revision})
}

pub async fn range(client: &Client, command: &Value) -> Result<Value, Error> {
    Ok(shown(&with_options(client.range(selected(command)), command).await?))
}

pub async fn count(client: &Client, command: &Value) -> Result<Value, Error> {
    Ok(shown(&client.range(selected(command)).count_only().await?))
}

fn operation(given: &Value) -> Op {
    match text(given, "type") {
        "put" => Put::new(text(given, "key"), text(given, "value")).into(),
        "delete" => Delete::of(selected(given)).into(),
        "count" => Range::of(selected(given)).count_only().into(),
        _ => with_options(Range::of(selected(given)), given).into(),
    }
}

/// Runs the branches of a command under these conditions.
pub async fn transaction(
    client: &Client,
    conditions: Vec<Compare>,
    command: &Value,
) -> Result<Value, Error> {
    let branch = |name: &str| command[name].as_array().into_iter().flatten();
    let mut txn = client.txn();
    txn = conditions.into_iter().fold(txn, Txn::when);
    txn = branch("then").fold(txn, |txn, given| txn.then(operation(given)));
    txn = branch("otherwise").fold(txn, |txn, given| txn.otherwise(operation(given)));
    let done = txn.await?;

    let (mut entries, mut ranges, mut deleted) = (vec![], vec![], 0);
    let operations = branch(if done.succeeded { "then" } else { "otherwise" });
    for (given, answer) in operations.zip(&done.answers) {
        match answer {
            OpAnswer::Range(found) if given["type"] == "get" => {
                entries.push(found.kvs.first().map(entry));
            }
            OpAnswer::Range(found) => ranges.push(shown(found)),
            OpAnswer::Delete(removed) => deleted += removed.count,
            OpAnswer::Put(_) | OpAnswer::Txn(_) => {}
        }
    }
    Ok(json!({
        "succeeded": done.succeeded,
        "revision": done.revision,
        "entries": entries,
        "ranges": ranges,
        "deleted": deleted,
    }))
}
