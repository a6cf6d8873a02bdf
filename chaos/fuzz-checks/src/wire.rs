//! gRPC requests, from decoding to planning.
//!
//! The first byte selects the message type. A valid request is planned or answered on a state with a few keys, and the
//! resulting proposal must be unchanged after encoding for the log.

use std::sync::LazyLock;

use bytes::Bytes;
use meridian_domain::access::Principal;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{Command, Proposal};
use meridian_domain::intent::Intent;
use meridian_domain::key::Space;
use meridian_domain::kv::Put;
use meridian_domain::name::TenantId;
use meridian_domain::plan::{Plan, plan};
use meridian_domain::query::{self, Call, Read};
use meridian_domain::revision::LogId;
use meridian_domain::stamp::Stamp;
use meridian_domain::txn::{Op, Txn};
use meridian_proto::api::{self, v1};
use meridian_proto::record::proposal;
use meridian_proto::{etcd, etcdserverpb as pb};
use meridian_storage::history::{self, History};
use meridian_storage::machine::{Machine, Settings};
use meridian_storage::store::Store;
use prost::Message;

static STATE: LazyLock<Store> = LazyLock::new(|| {
    let history = History::in_memory(history::Settings::default()).expect("memory");
    let mut machine = Machine::new(history, Settings::default());
    for (index, key) in (1..).zip(["a", "a/b", "b", "c"]) {
        let put = Put {
            space: Space::RAW,
            key: Bytes::from(key),
            value: Some(Bytes::from_static(b"value")),
            lease: Some(0),
            prev_kv: false,
        };
        let proposal = proposal_of(Plan {
            guards: meridian_domain::command::Guards::default(),
            command: Command::Txn(Txn::single(Op::Put(put))),
            grant: None,
            needs_no_space: false,
        });
        machine.apply(LogId { term: 1, index }, &proposal::encode(&proposal));
    }
    machine.publish();
    machine.store()
});

fn proposal_of(plan: Plan) -> Proposal {
    Proposal {
        tenant: TenantId::DEFAULT,
        request_id: None,
        actor: "anonymous".into(),
        stamp: Stamp::default(),
        guards: plan.guards,
        command: plan.command,
    }
}

fn write(intent: Intent) {
    let tenant = STATE.tenant(TenantId::DEFAULT).expect("it is always there");
    let Ok(plan) = plan(&CHECKS, Call::new(&tenant.view(), &Principal::Anonymous, 1), intent)
    else {
        return;
    };
    let proposal = proposal_of(plan);
    let record = proposal::encode(&proposal);
    assert_eq!(
        proposal::decode(&record).as_ref(),
        Ok(&proposal),
        "the proposal changed in the log"
    );
}

fn read<R: Read>(query: &R)
where
    R::Answer: std::fmt::Debug + PartialEq,
{
    let tenant = STATE.tenant(TenantId::DEFAULT).expect("it is always there");
    let view = tenant.view();
    let once = meridian_domain::answer::answer(Call::new(&view, &Principal::Anonymous, 1), query);
    let again = meridian_domain::answer::answer(Call::new(&view, &Principal::Anonymous, 1), query);
    assert_eq!(once, again, "the same view gave two different answers");
}

/// etcd's requests.
pub fn etcd(data: &[u8]) {
    let (selector, data) = super::switches(data);
    match selector % 5 {
        0 => {
            let Ok(request) = pb::RangeRequest::decode(data) else {
                return;
            };
            if let Ok(range) = etcd::kv::range(request) {
                read(&query::Range(range));
            }
        }
        1 => {
            let Ok(request) = pb::PutRequest::decode(data) else {
                return;
            };
            if let Ok(put) = etcd::kv::put(request) {
                write(Intent::Put(put));
            }
        }
        2 => {
            let Ok(request) = pb::DeleteRangeRequest::decode(data) else {
                return;
            };
            if let Ok(delete) = etcd::kv::delete(request) {
                write(Intent::Delete(delete));
            }
        }
        _ => {
            let Ok(request) = pb::TxnRequest::decode(data) else {
                return;
            };
            let _ = etcd::txn::is_serializable(&request);
            if let Ok(txn) = etcd::txn::txn(request) {
                if txn.is_read_only() {
                    read(&query::Txn(txn.clone()));
                }
                write(Intent::Txn(txn));
            }
        }
    }
}

/// Meridian's requests for access control, and their encoding in the keyspace.
pub fn access(data: &[u8]) {
    let (selector, data) = super::switches(data);
    match selector % 6 {
        0 => {
            let Ok(message) = v1::AccessRole::decode(data) else {
                return;
            };
            if let Ok(role) = api::access::role_of(message) {
                let again = api::access::role_of(api::access::role(&role));
                assert_eq!(again.as_ref(), Ok(&role));
                super::record::check_encoding(&role);
            }
        }
        1 => {
            let Ok(message) = v1::SecurityPolicy::decode(data) else {
                return;
            };
            if let Ok(policy) = api::access::policy_of(Some(message)) {
                let again = api::access::policy_of(Some(api::access::policy(&policy)));
                assert_eq!(again.as_ref(), Ok(&policy));
                super::record::check_encoding(&policy);
            }
        }
        2 => {
            let Ok(message) = v1::Trust::decode(data) else {
                return;
            };
            if let Ok(trust) = api::access::trust_of(Some(message)) {
                let again = api::access::trust_of(Some(api::access::trust(&trust)));
                assert_eq!(again.as_ref(), Ok(&trust));
                super::record::check_encoding(&trust);
            }
        }
        3 => {
            let Ok(text) = std::str::from_utf8(data) else {
                return;
            };
            if let Ok(network) = api::access::network_of(text) {
                let again = api::access::network_of(&api::access::network(&network));
                assert_eq!(again.as_ref(), Ok(&network));
            }
        }
        4 => {
            let Ok(message) = v1::Subject::decode(data) else {
                return;
            };
            if let Ok(subject) = api::access::subject_of(Some(message)) {
                let again = api::access::subject_of(Some(api::access::subject(&subject)));
                assert_eq!(again.as_ref(), Ok(&subject));
            }
        }
        _ => {
            if let Ok(message) = v1::CreateTenantRequest::decode(data)
                && let Ok(intent) = api::tenant::create(&message)
            {
                write(intent);
            }
        }
    }
}
