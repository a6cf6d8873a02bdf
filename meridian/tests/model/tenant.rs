//! The tenant with which every sequence begins.
//!
//! It has the environments `staging`, `prod` and its child `prod-eu`, none of them protected yet, documents of the applications
//! `shop` and `pay` that use each kind of layer and reference, secrets, and the user `root`. The test's own reads are those of
//! [`OBSERVER`], whom no step touches.

use serde_json::{Value, json};

use crate::api::{Answer, Api};
use crate::http::Request;
use crate::member::Member;
use crate::outside::IdentityProvider;

/// A subject with the role `root`, in every tenant.
pub const OBSERVER: &str = "test|observer";

/// A subject that has only the role `meridian:auditor`.
const AUDITOR: &str = "test|auditor";

/// The environments with a scope tag of their own.
pub const TAGGED: [&str; 2] = ["staging", "prod"];

/// The secrets at the start.
pub const SECRETS: [&str; 5] =
    ["shop/db", "shop/db@prod", "shop/key", "shop/key@prod", "pay/db@prod"];

/// A tenant, as its observer uses it.
pub struct Tenant<'a> {
    pub name: String,
    api: &'a Api,
    url: String,
    token: String,
    auditor: String,
}

impl<'a> Tenant<'a> {
    pub fn of(member: &Member, api: &'a Api, name: &str) -> Self {
        let [token, auditor] =
            [OBSERVER, AUDITOR].map(|subject| member.provider.sign(subject, json!({})));
        Self { name: name.to_owned(), api, url: member.urls.http.clone(), token, auditor }
    }

    /// The tenant whose administrators manage the cluster.
    pub fn default(member: &Member, api: &'a Api) -> Self {
        Self::of(member, api, "default")
    }

    /// Creates a tenant. `base` is the value of its numbers.
    pub fn create(member: &Member, api: &'a Api, base: u64) -> Self {
        let name = member.tenant_name();
        Self::default(member, api).must("Tenant.Create", &json!({"name": name}));
        let tenant = Self::of(member, api, &name);
        tenant.must(
            "Change.Commit",
            &json!({"change": {"id": "setup", "edits": edits(&name, base)}}),
        );
        for environment in TAGGED {
            tenant.must(
                "Compliance.SetScope",
                &json!({"environment": environment, "add": ["sox:icfr"]}),
            );
        }
        secure(member, api, &name);
        let subject = json!({"kind": "SUBJECT_KIND_JWT", "name": AUDITOR});
        tenant.must(
            "Access.Bind",
            &json!({"subject": subject, "assignment": {"role": "meridian:auditor"}}),
        );
        tenant
    }

    /// The changes of the tagged environments, and whether their history is complete.
    pub fn report(&self) -> Value {
        let headers = [("meridian-tenant", self.name.as_str()), ("token", self.auditor.as_str())];
        self.api.call(&headers, "Compliance.Run", &json!({"controls": ["C47"]})).unwrap()
    }

    pub fn call(&self, method: &str, request: &Value) -> Answer {
        self.call_with(&[], method, request)
    }

    pub fn call_with(
        &self,
        more: &[(&'static str, &str)],
        method: &str,
        request: &Value,
    ) -> Answer {
        let headers = [("meridian-tenant", self.name.as_str()), ("token", self.token.as_str())];
        self.api.call(&[headers.as_slice(), more].concat(), method, request)
    }

    /// Calls a method with another credential.
    pub fn call_as(&self, token: &str, method: &str, request: &Value) -> Answer {
        self.api.call(&[("meridian-tenant", self.name.as_str()), ("token", token)], method, request)
    }

    /// Sends an HTTP request such as `GET /v1/changes`.
    pub fn request(&self, more: &[(&'static str, &str)], line: String, body: String) -> Answer {
        let headers = [("meridian-tenant", self.name.as_str()), ("token", self.token.as_str())];
        Request { line, body }.send(&self.url, &[headers.as_slice(), more].concat()).answer
    }

    /// Evaluates all flags of `shop` with OFREP.
    pub fn evaluate(&self, environment: &str, context: &Value) -> Answer {
        let line = format!("POST /flags/shop/{environment}/ofrep/v1/evaluate/flags");
        self.request(&[], line, json!({"context": context}).to_string())
    }

    /// Reads the metadata of a path of secrets with Vault's API.
    pub fn metadata(&self, path: &str, environment: &str) -> Answer {
        let line = format!("GET /vault/v1/secret/metadata/{path}");
        self.request(&[("x-vault-namespace", environment)], line, String::new())
    }

    /// Calls a method that has no reason to fail.
    pub fn must(&self, method: &str, request: &Value) -> Value {
        self.call(method, request).unwrap_or_else(|error| panic!("{method} {request}: {error}"))
    }
}

/// The password of a user.
pub fn password(user: &str) -> String {
    format!("the password of {user}")
}

/// Trusts the identity provider, and enables authentication.
pub fn secure(member: &Member, api: &Api, name: &str) {
    let tenant = Tenant::of(member, api, name);
    let mut trust = IdentityProvider::trust(&["test", "idp"]);
    for issuer in trust["trust"]["issuers"].as_array_mut().unwrap() {
        issuer["keys"] = member.provider.keys().into();
    }
    tenant.must("Access.SetTrust", &trust);
    tenant.must("Access.CreateUser", &json!({"name": "root", "password": password("root")}));
    for (kind, name) in [("SUBJECT_KIND_USER", "root"), ("SUBJECT_KIND_JWT", OBSERVER)] {
        let subject = json!({"kind": kind, "name": name});
        tenant.must("Access.Bind", &json!({"subject": subject, "assignment": {"role": "root"}}));
    }
    tenant.must("Auth.AuthEnable", &json!({}));
}

/// The value of a secret at the start. The name of the tenant tells to whom it belongs if another system receives it.
pub fn planted(secret: &str, tenant: &str) -> String {
    format!("planted-{}-{tenant}.", secret.replace(['/', '@'], "-"))
}

fn edits(tenant: &str, base: u64) -> Vec<Value> {
    let content = |application: &str, document: &str, place: &str, body: Value| {
        let layer = json!({"application": application, "document": document, "place": place});
        json!({"set_content": {"layer": layer, "body": body.to_string()}})
    };
    let limits = json!({"max": base, "min": base, "list": [base, 2, 3], "nested": {"a": base},
        "password": "${secret:shop/db}", "fee": "${ref:pay/rates#/fee}"});
    let flag = json!({"variants": {"on": true, "off": false}, "default": "off", "off": "off",
        "rules": [{"name": "test", "split": [["on", 50], ["off", 50]]}]});
    let shift = json!({"application": "shop", "document": "limits", "path": "/max", "value": 7});
    let recovery = json!({"procedures": [{"id": "shift", "trigger": "t", "owner": "o", "steps": [
        {"id": "a", "action": "shift-traffic", "description": "d", "changes": [shift]},
        {"id": "b", "action": "run-command", "description": "d", "command": "c",
            "onFailure": "rollback"}]}]});
    let window = json!({"weekdays": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"],
        "start": "00:00", "end": "23:59"});
    let chaos = json!({"environments": ["prod"], "approvers": 0, "window": window,
        "experiments": [{"name": "shift", "duration": "1h", "changes": [shift]}]});
    let mut edits = vec![
        json!({"set_environment": {"name": "staging", "state": {}}}),
        json!({"set_environment": {"name": "prod", "state": {}}}),
        json!({"set_environment": {"name": "prod-eu", "state": {"parent": "prod"}}}),
        json!({"set_application": {"name": "shop", "state": {"profiles": ["gold"]}}}),
        json!({"set_application": {"name": "pay", "state": {}}}),
    ];
    let secret = |name| json!({"set_secret": {"name": name, "value": planted(name, tenant)}});
    edits.extend(SECRETS.map(secret));
    edits.extend([
        content("pay", "rates", "defaults", json!({"fee": base})),
        content("shop", "limits", "defaults", limits),
        content("shop", "limits", "environment/prod", json!({"min": base + 1})),
        content("shop", "flags", "defaults", json!({"flags": {"basket": flag}})),
        content("shop", "recovery", "defaults", recovery),
        content("shop", "chaos", "defaults", chaos),
    ]);
    edits
}
