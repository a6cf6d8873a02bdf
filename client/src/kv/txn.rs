//! Transactions: conditions, and operations for the case that they hold and that they do not. Atomic.

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use meridian_api::etcdserverpb::{kv_methods, request_op, response_op};

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::keys::Keys;
use crate::kv::{Delete, DeleteResult, Put, PutResult, Range, RangeResult, revision_of};

/// A transaction. If all conditions hold, the `then` operations run, otherwise the `otherwise` operations.
#[derive(Clone, Debug)]
#[must_use = "a transaction is sent by awaiting it, or as an operation of another"]
pub struct Txn<C = ()> {
    request: wire::TxnRequest,
    client: C,
}

impl Txn {
    /// Creates a transaction as an operation of another transaction.
    pub fn new() -> Self {
        Self::bound(())
    }
}

impl Default for Txn {
    fn default() -> Self {
        Self::new()
    }
}

impl<C> Txn<C> {
    pub(crate) fn bound(client: C) -> Self {
        Self { request: wire::TxnRequest::default(), client }
    }

    /// Adds a condition on the state before the transaction.
    pub fn when(mut self, compare: Compare) -> Self {
        self.request.compare.push(compare.0);
        self
    }

    /// Adds an operation that runs if all conditions hold.
    pub fn then(mut self, op: impl Into<Op>) -> Self {
        self.request.success.push(op.into().0);
        self
    }

    /// Adds an operation that runs if a condition does not hold.
    pub fn otherwise(mut self, op: impl Into<Op>) -> Self {
        self.request.failure.push(op.into().0);
        self
    }

    /// Whether all operations are reads. A nested transaction counts as a write, as on the server.
    fn is_read_only(&self) -> bool {
        let ops = self.request.success.iter().chain(&self.request.failure);
        ops.map(|op| &op.request).all(|op| matches!(op, Some(request_op::Request::RequestRange(_))))
    }
}

impl IntoFuture for Txn<Client> {
    type Output = Result<TxnAnswer>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let call =
                if self.is_read_only() { Call::hedged_read("txn") } else { Call::write("txn") };
            let answer = self.client.call(call, self.request, kv_methods::TXN).await?;
            self.client.note_revision(answer.header.as_ref());
            Ok(TxnAnswer::from_wire(answer))
        })
    }
}

/// An operation of a transaction.
#[derive(Clone, Debug)]
pub struct Op(wire::RequestOp);

impl Op {
    fn of(request: request_op::Request) -> Self {
        Self(wire::RequestOp { request: Some(request) })
    }
}

impl From<Put> for Op {
    fn from(put: Put) -> Self {
        Self::of(request_op::Request::RequestPut(put.request))
    }
}

impl From<Range> for Op {
    fn from(range: Range) -> Self {
        Self::of(request_op::Request::RequestRange(range.request))
    }
}

impl From<Delete> for Op {
    fn from(delete: Delete) -> Self {
        Self::of(request_op::Request::RequestDeleteRange(delete.request))
    }
}

impl From<Txn> for Op {
    fn from(txn: Txn) -> Self {
        Self::of(request_op::Request::RequestTxn(txn.request))
    }
}

/// A condition of a transaction. For a key range, it must hold for each key in the range.
///
/// For a key that does not exist, all numbers are zero, and no condition on the value holds.
#[derive(Clone, Debug, PartialEq)]
pub struct Compare(wire::Compare);

impl Compare {
    /// A condition on the value.
    pub fn value(keys: impl Into<Keys>) -> CompareValue {
        CompareValue(keys.into())
    }

    /// A condition on the number of writes since the key was created.
    pub fn version(keys: impl Into<Keys>) -> CompareNumber {
        CompareNumber(keys.into(), CompareTarget::Version)
    }

    /// A condition on the revision at which the key was created.
    pub fn create_revision(keys: impl Into<Keys>) -> CompareNumber {
        CompareNumber(keys.into(), CompareTarget::Create)
    }

    /// A condition on the revision of the last write.
    pub fn mod_revision(keys: impl Into<Keys>) -> CompareNumber {
        CompareNumber(keys.into(), CompareTarget::Mod)
    }

    /// A condition on the lease id.
    pub fn lease(keys: impl Into<Keys>) -> CompareNumber {
        CompareNumber(keys.into(), CompareTarget::Lease)
    }

    /// The key exists.
    pub fn exists(key: impl Into<Vec<u8>>) -> Self {
        Self::create_revision(Keys::one(key)).above(0)
    }

    /// The key does not exist.
    pub fn missing(key: impl Into<Vec<u8>>) -> Self {
        Self::create_revision(Keys::one(key)).equals(0)
    }

    fn of(keys: &Keys, target: CompareTarget, result: CompareResult, operand: TargetUnion) -> Self {
        let (key, range_end) = keys.to_wire();
        Self(wire::Compare {
            result: result.into(),
            target: target.into(),
            key,
            range_end,
            target_union: Some(operand),
        })
    }
}

/// A condition on the value, without an operand yet.
#[derive(Clone, Debug)]
#[must_use = "a condition needs an operand"]
pub struct CompareValue(Keys);

/// A condition on a number, without an operand yet.
#[derive(Clone, Debug)]
#[must_use = "a condition needs an operand"]
pub struct CompareNumber(Keys, CompareTarget);

impl CompareValue {
    fn with(&self, result: CompareResult, value: impl Into<Vec<u8>>) -> Compare {
        let operand = TargetUnion::Value(Bytes::from(value.into()));
        Compare::of(&self.0, CompareTarget::Value, result, operand)
    }

    /// The value is equal to `value`.
    pub fn equals(&self, value: impl Into<Vec<u8>>) -> Compare {
        self.with(CompareResult::Equal, value)
    }

    /// The value differs from `value`.
    pub fn differs(&self, value: impl Into<Vec<u8>>) -> Compare {
        self.with(CompareResult::NotEqual, value)
    }

    /// The value sorts after `value`.
    pub fn above(&self, value: impl Into<Vec<u8>>) -> Compare {
        self.with(CompareResult::Greater, value)
    }

    /// The value sorts before `value`.
    pub fn below(&self, value: impl Into<Vec<u8>>) -> Compare {
        self.with(CompareResult::Less, value)
    }
}

impl CompareNumber {
    fn with(&self, result: CompareResult, number: i64) -> Compare {
        let operand = match self.1 {
            CompareTarget::Create => TargetUnion::CreateRevision(number),
            CompareTarget::Mod => TargetUnion::ModRevision(number),
            CompareTarget::Lease => TargetUnion::Lease(number),
            CompareTarget::Version | CompareTarget::Value => TargetUnion::Version(number),
        };
        Compare::of(&self.0, self.1, result, operand)
    }

    /// The number is equal to `number`.
    pub fn equals(&self, number: i64) -> Compare {
        self.with(CompareResult::Equal, number)
    }

    /// The number differs from `number`.
    pub fn differs(&self, number: i64) -> Compare {
        self.with(CompareResult::NotEqual, number)
    }

    /// The number is greater than `number`.
    pub fn above(&self, number: i64) -> Compare {
        self.with(CompareResult::Greater, number)
    }

    /// The number is less than `number`.
    pub fn below(&self, number: i64) -> Compare {
        self.with(CompareResult::Less, number)
    }
}

/// The result of a [`Txn`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnAnswer {
    /// The revision after the transaction. Zero for a nested transaction.
    pub revision: i64,
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The results of the operations that ran, in order.
    pub answers: Vec<OpAnswer>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpAnswer {
    /// The result of a put.
    Put(PutResult),
    /// The result of a delete.
    Delete(DeleteResult),
    /// The result of a range.
    Range(RangeResult),
    /// The result of a nested transaction.
    Txn(TxnAnswer),
}

impl TxnAnswer {
    fn from_wire(answer: wire::TxnResponse) -> Self {
        use response_op::Response;
        let answers = answer.responses.into_iter().filter_map(|op| op.response);
        Self {
            revision: revision_of(answer.header.as_ref()),
            succeeded: answer.succeeded,
            answers: answers
                .map(|op| match op {
                    Response::ResponsePut(put) => OpAnswer::Put(PutResult::from_wire(put)),
                    Response::ResponseDeleteRange(delete) => {
                        OpAnswer::Delete(DeleteResult::from_wire(delete))
                    }
                    Response::ResponseRange(range) => {
                        OpAnswer::Range(RangeResult::from_wire(range))
                    }
                    Response::ResponseTxn(txn) => OpAnswer::Txn(Self::from_wire(txn)),
                })
                .collect(),
        }
    }

    /// Returns the result of the operation at `index`, if it is a range.
    pub fn range(&self, index: usize) -> Option<&RangeResult> {
        match self.answers.get(index)? {
            OpAnswer::Range(found) => Some(found),
            _ => None,
        }
    }
}
