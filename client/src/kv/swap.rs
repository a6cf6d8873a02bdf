//! Compare and swap: a write that happens only if the key has not changed since it was read.

use meridian_core::kv::KeyValue;

use crate::connect::Client;
use crate::error::{Kind, Result};
use crate::keys::Keys;
use crate::kv::{Compare, Put, Range};

/// The result of [`Client::compare_and_swap`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Swap {
    /// Whether the value was written.
    pub swapped: bool,
    /// If it was not: the key as it is instead; `None` if it does not exist.
    pub current: Option<KeyValue>,
}

impl Client {
    /// Writes a key only if its last change has the revision `expected` ([`KeyValue::mod_revision`]). Zero: only if it does not exist.
    pub async fn compare_and_swap(
        &self,
        key: impl Into<Vec<u8>>,
        expected: i64,
        value: impl Into<Vec<u8>>,
    ) -> Result<Swap> {
        let (key, value): (Vec<u8>, Vec<u8>) = (key.into(), value.into());
        let one = Keys::one(key.clone());
        let txn = self.txn().when(Compare::mod_revision(one.clone()).equals(expected));
        let txn = txn.then(Put::new(key.clone(), value)).otherwise(Range::of(one));
        match txn.await {
            Ok(answer) => {
                let current = answer.range(0).and_then(|read| read.kvs.first()).cloned();
                Ok(Swap { swapped: answer.succeeded, current })
            }
            // Members keep the small answer of a write for a repeated request. So the lost one was that of the read.
            Err(error) if *error.kind() == Kind::AlreadyApplied => {
                Ok(Swap { swapped: false, current: self.get(key).await? })
            }
            Err(error) => Err(error),
        }
    }
}
