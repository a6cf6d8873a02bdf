//! Transactions are strictly serializable: the transactions on one group of registers have an order that respects time
//! and in which each transaction reads what the earlier ones wrote, in all of its registers at once.
//!
//! As with single registers, only the requests and responses of the clients are used. A transaction with an unknown
//! outcome counts if a client saw a value that it wrote: then it took effect completely, at some time after it began.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;

use crate::history::{Time, Transaction};
use crate::invariant::order::{self, Span};
use crate::invariant::{VIOLATIONS_MAX, Violations};

/// The values of the registers in a group.
type Group = Vec<Option<Bytes>>;

/// Checks every group.
pub fn check(transactions: &[Transaction]) -> Violations {
    let mut groups: BTreeMap<u64, Vec<&Transaction>> = BTreeMap::new();
    for transaction in transactions {
        groups.entry(transaction.group).or_default().push(transaction);
    }
    let mut violations = vec![];
    for (group, transactions) in groups {
        let completed = completed_transactions(&transactions);
        match order::search(&spans(&completed), vec![], |i, state| after(&completed, i, state)) {
            Some(true) => {}
            Some(false) => violations.push(format!(
                "the {} transactions on group {group} have no order that explains their results",
                transactions.len()
            )),
            None => violations.push(format!(
                "the transactions on group {group} have too many possible orders to check"
            )),
        }
    }
    violations.truncate(VIOLATIONS_MAX);
    violations
}

/// Returns the transactions that took effect.
fn completed_transactions<'t>(transactions: &[&'t Transaction]) -> Vec<&'t Transaction> {
    let seen: HashSet<&Bytes> = transactions
        .iter()
        .filter_map(|transaction| transaction.found.as_ref())
        .flatten()
        .flatten()
        .collect();
    let took_effect = |transaction: &&&Transaction| {
        transaction.found.is_some()
            || transaction.write.iter().any(|(_, value)| seen.contains(value))
    };
    transactions.iter().filter(took_effect).copied().collect()
}

fn spans(transactions: &[&Transaction]) -> Vec<Span> {
    let span = |transaction: &&Transaction| Span {
        started: transaction.started,
        ended: match transaction.found {
            Some(_) => transaction.ended,
            None => Time::MAX,
        },
    };
    transactions.iter().map(span).collect()
}

/// The state after a transaction; `None` if the values that it read contradict the state before.
fn after(transactions: &[&Transaction], i: usize, before: &Group) -> Option<Group> {
    let transaction = transactions.get(i)?;
    let value_of = |index: usize| before.get(index).cloned().flatten();
    if let Some(found) = &transaction.found {
        let mut read = transaction.read.iter().zip(found);
        if !read.all(|(index, found)| value_of(*index) == *found) {
            return None;
        }
    }
    let mut after = before.clone();
    for (index, value) in &transaction.write {
        if after.len() <= *index {
            after.resize(*index + 1, None);
        }
        if let Some(register) = after.get_mut(*index) {
            *register = Some(value.clone());
        }
    }
    Some(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `read` and `write` as `index value`, values of one letter, `-` for none.
    fn transaction(read: &str, write: &str, started: Time, ended: Time) -> Transaction {
        let pairs = |text: &str| -> Vec<(usize, Option<Bytes>)> {
            let words: Vec<&str> = text.split_whitespace().collect();
            let pair = |two: &[&str; 2]| {
                let value = (two[1] != "-").then(|| Bytes::copy_from_slice(two[1].as_bytes()));
                (two[0].parse().unwrap_or(0), value)
            };
            words.as_chunks::<2>().0.iter().map(pair).collect()
        };
        let (indexes, found) = pairs(read).into_iter().unzip();
        let write = pairs(write).into_iter();
        Transaction {
            client: 0,
            group: 0,
            read: indexes,
            write: write.filter_map(|(at, value)| Some((at, value?))).collect(),
            found: Some(found),
            started,
            ended,
        }
    }

    fn lost(write: &str, started: Time) -> Transaction {
        Transaction { found: None, ..transaction("", write, started, started) }
    }

    #[test]
    fn histories_with_an_order_pass() {
        for good in [
            vec![],
            vec![transaction("0 - 1 -", "0 a 1 a", 0, 1), transaction("0 a 1 a", "", 2, 3)],
            vec![transaction("", "0 a 1 a", 0, 9), transaction("0 - 1 -", "", 1, 2)],
            vec![lost("0 a 1 b", 0), transaction("0 a 1 b", "", 5, 6)],
            vec![lost("0 a", 0), transaction("0 -", "", 5, 6)],
            vec![transaction("0 -", "1 a", 0, 9), transaction("1 a", "0 b", 0, 9)],
        ] {
            assert_eq!(check(&good), Violations::new(), "{good:?}");
        }
    }

    #[test]
    fn torn_stale_and_skewed_histories_are_found() {
        for bad in [
            // A partly visible write.
            vec![transaction("", "0 a 1 a", 0, 1), transaction("0 a 1 -", "", 0, 9)],
            vec![lost("0 a 1 b", 0), transaction("0 a 1 -", "", 5, 6)],
            // A stale read.
            vec![transaction("", "0 a", 0, 1), transaction("0 -", "", 2, 3)],
            // Write skew: each transaction must precede the other.
            vec![transaction("0 -", "1 a", 0, 9), transaction("1 -", "0 b", 0, 9)],
            // Two readers that saw two writes in different orders.
            vec![
                transaction("", "0 a", 0, 9),
                transaction("", "1 b", 0, 9),
                transaction("0 a 1 -", "", 1, 8),
                transaction("0 - 1 b", "", 1, 8),
            ],
        ] {
            assert_eq!(check(&bad).len(), 1, "{bad:?}");
        }
    }

    #[test]
    fn the_search_agrees_with_trying_every_order() {
        use rand::rngs::StdRng;
        use rand::{RngExt, SeedableRng};
        let mut random = StdRng::seed_from_u64(2);
        let (mut good, mut bad) = (0, 0);
        for _ in 0..2_000 {
            let drawn: Vec<Transaction> = ["a", "b", "c", "d", "e"]
                .iter()
                .map(|value| {
                    let started = random.random_range(0..20);
                    let ended = started + random.random_range(1..15);
                    let index = random.random_range(0..2);
                    let found = ["-", "-", "a", "b", "c"][random.random_range(0..5)];
                    let read = match random.random_range(0..3) {
                        0 => format!("{index} {found}"),
                        _ => String::new(),
                    };
                    let write = match random.random_range(0..3) {
                        0 => String::new(),
                        1 => format!("{} {value}", random.random_range(0..2)),
                        _ => format!("0 {value} 1 {value}"),
                    };
                    transaction(&read, &write, started, ended)
                })
                .collect();
            let all: Vec<&Transaction> = drawn.iter().collect();
            let apply = |i: usize, state: &Group| after(&all, i, state);
            let naive = order::search_exhaustively(&spans(&all), &vec![], &apply);
            assert_eq!(check(&drawn).is_empty(), naive, "{drawn:?}");
            if naive { good += 1 } else { bad += 1 }
        }
        assert!(
            good > 100 && bad > 100,
            "only {good} valid and {bad} invalid histories were generated"
        );
    }
}
