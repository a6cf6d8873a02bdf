//! Users learn nothing about configuration that they may not read, whatever they query or write.

use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::token::Token;
use meridian_domain::access::{Identity, IdentityKind, Principal};
use meridian_domain::answer::answer;
use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::change::set::{ChangeSet, Edit, Scope as ChangeScope};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::checks::CHECKS;
use meridian_domain::command::Command;
use meridian_domain::config::binding::rows::{KeySelector, SchemaRef};
use meridian_domain::config::format::{Format, json};
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{
    Application, ChangeId, Document, Environment, Profile, RevisionLabel, SchemaName,
};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::{
    self as reads, ChangePreview, Disclosure, Effective, SchemaSource, When,
};
use meridian_domain::config::row::{
    ApplicationState, EnvironmentState, Row, RowState as _, WriteStamp,
};
use meridian_domain::forecast::request::ListForecasts;
use meridian_domain::kv::KeyValue;
use meridian_domain::plan::plan;
use meridian_domain::query::Read;
use meridian_domain::rejection::Rejection;
use meridian_domain::service_level::request::ListLevels;
use meridian_domain::words::Words;

use super::*;

/// Marks all values that eve may not read.
const SECRET: &str = "canary";

fn layer(text: &str) -> Layer {
    let (path, place) = text.split_once('@').unwrap();
    let (application, document) = path.split_once('/').unwrap();
    Layer {
        application: (application != "*").then(|| Application::new(application).unwrap()),
        document: Document::new(document).unwrap(),
        place: Place::parse(place).unwrap(),
    }
}

fn content(at: &str, text: &str) -> Edit {
    Edit::SetContent {
        layer: layer(at),
        content: json::read(text.as_bytes()).unwrap(),
        source: None,
        base: None,
    }
}

fn application(name: &str, profiles: &[&str]) -> Edit {
    let profiles = profiles.iter().map(|name| Profile::new(name).unwrap());
    Edit::SetApplication {
        name: Application::new(name).unwrap(),
        state: ApplicationState { profiles: profiles.collect(), ..ApplicationState::default() },
        base: None,
    }
}

fn environment(name: &str, parent: &str, profiles: &[&str]) -> Edit {
    let profiles = profiles.iter().map(|name| Profile::new(name).unwrap());
    Edit::SetEnvironment {
        name: Environment::new(name).unwrap(),
        state: EnvironmentState {
            parent: (!parent.is_empty()).then(|| Environment::new(parent).unwrap()),
            profiles: profiles.collect(),
            ..EnvironmentState::default()
        },
        base: None,
    }
}

struct VisibilityFixture {
    tenant: TestTenant,
    changes: u32,
}

impl VisibilityFixture {
    /// `base` <- `prod`, `base` <- `dev`; the applications `shop`, of which eve sees `prod`, and `vault`, of which she
    /// sees nothing. A document of `vault` refers to one of `shop`.
    fn open(grants: &[(&str, &str)]) -> Self {
        let mut tenant = tenant_with_grants(1, &[]);
        for (verb, path) in grants {
            let grant = AccessChange::Grant {
                role: "role".into(),
                granted: GrantSpec {
                    effect: Effect::Allow,
                    verbs: verbs(verb),
                    scope: Scope::Path {
                        space: Space::CONFIG,
                        path: Bytes::copy_from_slice(path.as_bytes()),
                    },
                    conditions: Conditions::default(),
                },
            };
            assert!(tenant.change("root", grant).unwrap());
        }
        let mut fixture = Self { tenant, changes: 0 };
        let edits = vec![
            application("shop", &[]),
            application("vault", &[]),
            environment("base", "", &[]),
            environment("prod", "base", &[]),
            environment("dev", "base", &[]),
            content("*/limits@defaults", r#"{"max":"canary","old":"canary"}"#),
            content("shop/limits@environment/prod", r#"{"max":2,"old":null}"#),
            content("vault/keys@defaults", r#"{"db":"canary"}"#),
            content("vault/keys@environment/prod", r#"{"db":"canary"}"#),
            content("*/own@profile/gold", r#"{"a":"canary"}"#),
            content("vault/page@defaults", r#"{"shop":"${ref:shop/limits#/max}","more":"canary"}"#),
        ];
        fixture.commit("root", edits).unwrap();
        fixture
    }

    fn operation(&mut self, user: &str, operation: ChangeOperation) -> Result<(), Rejection> {
        self.tenant.now_ms += 1;
        let intent = Intent::feature(ConfigIntent { operation });
        assert!(self.tenant.write(user, intent)?, "the write was stale");
        Ok(())
    }

    fn set(&mut self, edits: Vec<Edit>) -> ChangeSet {
        self.changes += 1;
        ChangeSet::new(ChangeId::new(&format!("c{}", self.changes)).unwrap(), edits)
    }

    fn commit(&mut self, user: &str, edits: Vec<Edit>) -> Result<(), Rejection> {
        let set = self.set(edits);
        self.operation(user, ChangeOperation::Commit(set))
    }

    fn read<R: Read>(&self, user: &str, read: &R) -> Result<R::Answer, Rejection> {
        let principal: Principal = self.tenant.principal(user)?;
        Ok(answer(self.tenant.call(&principal), read)?.content)
    }

    fn plan(&self, user: &str, change: &ChangeId) -> ChangePreview {
        let query = reads::Waiting { change: change.clone() };
        self.read(user, &query).unwrap()
    }
}

fn is_forbidden(outcome: &Result<impl Sized, Rejection>) -> bool {
    matches!(outcome, Err(Rejection::Forbidden { .. }))
}

fn limits_of(environment: &str) -> Effective {
    let target =
        Target { environment: Some(Environment::new(environment).unwrap()), ..Target::default() };
    let application = Application::new("shop").unwrap();
    Effective {
        explain: true,
        flat_names: false,
        ..Effective::now(&application, &Document::new("limits").unwrap(), &target)
    }
}

#[test]
fn an_explanation_does_not_reveal_unreadable_layers() {
    let fixture = VisibilityFixture::open(&[("read", "environment/prod/shop")]);
    let found = fixture.read("eve", &limits_of("prod")).unwrap();
    let shown = format!("{found:?}");
    assert!(!shown.contains(SECRET), "{shown}");
    // The layer is still named, and root sees its content.
    assert!(shown.contains("Defaults"), "{shown}");
    let everything = fixture.read("root", &limits_of("prod")).unwrap();
    assert!(format!("{everything:?}").contains(SECRET));
}

#[test]
fn lists_do_not_reveal_that_unreadable_objects_exist() {
    let mut fixture = VisibilityFixture::open(&[("list read_meta", "environment/prod/shop")]);
    let name = SchemaName::new("vaults").unwrap();
    let schema = Edit::Schema(SchemaEdit::Put {
        name: name.clone(),
        source: r#"{"const":"canary"}"#.into(),
        compatibility: None,
        base: None,
    });
    fixture.commit("root", vec![schema]).unwrap();
    let waits = fixture.set(vec![content("vault/keys@defaults", r#"{"db":1}"#)]);
    fixture.operation("root", ChangeOperation::Propose(waits)).unwrap();
    let listed = |user: &str| {
        let application = Some(Application::new("shop").unwrap());
        [
            format!("{:?}", fixture.read(user, &reads::Applications).unwrap()),
            format!("{:?}", fixture.read(user, &reads::Environments).unwrap()),
            format!("{:?}", fixture.read(user, &reads::Documents { application }).unwrap()),
            format!("{:?}", fixture.read(user, &reads::Schemas).unwrap()),
            format!("{:?}", fixture.read(user, &reads::Bindings).unwrap()),
            format!("{:?}", fixture.read(user, &reads::AllWaiting).unwrap()),
            format!("{:?}", fixture.read(user, &reads::History::default()).unwrap()),
        ]
    };
    let all = listed("root").concat();
    for hidden in ["vault", "vaults", "dev", "keys"] {
        assert!(all.contains(hidden), "{hidden}: {all}");
        let listed_for_eve = listed("eve").concat();
        assert!(!listed_for_eve.contains(hidden), "{hidden}: {listed_for_eve}");
    }
    let [applications, environments, documents, ..] = listed("eve");
    assert!(applications.contains("shop") && environments.contains("prod"));
    assert!(documents.contains("limits"), "{documents}");
    // A hidden application looks like one that does not exist.
    let of = |name: &str| {
        let application = Some(Application::new(name).unwrap());
        let denied = fixture.read("eve", &reads::Documents { application });
        denied.unwrap_err().to_string().replace(name, "NAME")
    };
    assert_eq!(of("vault"), of("nobodys"));
    for schema in [SchemaRef::Tenant(name.clone(), None), SchemaRef::Tenant(name, Some(1))] {
        let query = reads::Schema { schema: schema.clone() };
        assert!(is_forbidden(&fixture.read("eve", &query)));
        let guess = reads::Check {
            schema: SchemaSource::Stored(schema),
            document: json::read(b"\"guess\"").unwrap(),
        };
        assert!(is_forbidden(&fixture.read("eve", &guess)));
    }
}

#[test]
fn a_plan_hides_values_from_callers_who_may_only_read_paths() {
    let mut fixture = VisibilityFixture::open(&[("read_masked", "environment/prod/shop")]);
    let set = fixture
        .set(vec![content("shop/limits@environment/prod", r#"{"max":"canary","new":"canary"}"#)]);
    let change = set.id.clone();
    fixture.operation("root", ChangeOperation::Propose(set)).unwrap();
    let plan = fixture.plan("eve", &change);
    assert_eq!(plan.items_shown, [Disclosure::PathsOnly]);
    let shown = |application: &str| {
        let effects = plan.effects.iter().zip(&plan.effects_shown);
        let mut of = effects.filter(|(effect, _)| effect.application.as_str() == application);
        of.next().map(|(_, shown)| *shown)
    };
    assert_eq!(shown("shop"), Some(Disclosure::PathsOnly));
    // The document of `vault` changes as well: it is counted, but not described.
    assert_eq!(shown("vault"), Some(Disclosure::Hidden));
    let everything = fixture.plan("root", &change);
    assert!(everything.effects_shown.iter().all(|shown| *shown == Disclosure::Full));
}

#[test]
fn writes_do_not_reveal_unreadable_values() {
    let mut fixture = VisibilityFixture::open(&[
        ("read write propose delete", "environment/dev"),
        ("read write propose", "defaults/shop"),
        ("read write propose", "application/shop"),
        ("read", "environment/prod/shop"),
        // The defaults of `vault`, but not `prod`.
        ("read", "defaults/vault"),
        ("write", "binding"),
        ("write", "keys"),
        ("write", "schema"),
    ]);
    let grant = AccessChange::Grant {
        role: "role".into(),
        granted: GrantSpec {
            effect: Effect::Allow,
            verbs: verbs("write"),
            scope: Scope::Prefix { space: Space::RAW, prefix: "a/".into() },
            conditions: Conditions::default(),
        },
    };
    fixture.tenant.change("root", grant).unwrap();
    let any = SchemaRef::Catalogue("retry".into());
    let cases = [
        ("inheriting from another", environment("dev", "prod", &[])),
        ("inheriting a profile", environment("dev", "base", &["gold"])),
        ("taking in a profile", application("shop", &["gold"])),
        (
            "a reference that shows in an environment below",
            content("shop/a@defaults", r#"{"a":"${ref:vault/keys#/db}"}"#),
        ),
        (
            "the same, at one path",
            Edit::SetPath {
                layer: layer("shop/a@defaults"),
                pointer: Pointer::parse("/a").unwrap(),
                value: json::read(br#""${ref:vault/keys#/db}""#).unwrap(),
            },
        ),
        (
            "guessing the content of a layer by binding a schema to it",
            Edit::Schema(SchemaEdit::Bind {
                layer: layer("vault/keys@environment/prod"),
                to: any.clone(),
                base: None,
            }),
        ),
        (
            "guessing the value of a key by binding a schema to it",
            Edit::Schema(SchemaEdit::BindKeys {
                keys: KeySelector { key: "a/".into(), prefix: true },
                to: any,
                format: Format::Json,
            }),
        ),
    ];
    for (what, edit) in cases {
        let set = fixture.set(vec![edit.clone()]);
        assert!(is_forbidden(&fixture.commit("eve", vec![edit])), "{what}");
        assert!(is_forbidden(&fixture.operation("eve", ChangeOperation::Propose(set))), "{what}");
    }
    // Unchanged settings and references that reveal nothing new require no further permissions.
    let allowed = vec![
        environment("dev", "base", &[]),
        content("shop/a@defaults", r#"{"a":1,"b":"${ref:#/a}"}"#),
        content("shop/b@environment/dev", r#"{"a":"${ref:vault/keys#/db}"}"#),
    ];
    fixture.commit("eve", allowed).unwrap();
}

#[test]
fn a_token_approves_as_its_holder() {
    let mut fixture = VisibilityFixture::open(&[("read write propose approve", "environment")]);
    let bob = AccessChange::UserAdd { name: "bob".into(), password: None };
    fixture.tenant.change("root", bob).unwrap();
    let holders = ["eve", "user:eve", "user:bob", "user:bob", "robot"];
    for (id, holder) in ["t1", "t2", "t3", "t4", "t5"].into_iter().zip(holders) {
        let token = Token {
            id: id.into(),
            digest: [0; 32],
            holder: holder.into(),
            roles: vec![Assignment::of("role")],
            issued_ms: test_tenant::NOW_MS,
            expires_ms: test_tenant::NOW_MS + 1_000,
            networks: vec![],
            bound_to: None,
            origin: None,
            public: None,
        };
        let issue = AccessChange::TokenIssue(token);
        fixture.tenant.change("root", issue).unwrap();
    }
    let set = fixture.set(vec![content("shop/a@environment/dev", "1")]);
    let (change, hash) = (set.id.clone(), set.hash());
    fixture.operation("eve", ChangeOperation::Propose(set)).unwrap();
    let mut approve = |id: &str| {
        let identity = Identity {
            kind: IdentityKind::Token,
            auth_method: AuthMethod::Token,
            ..Identity::user(fixture.tenant.record.id, id)
        };
        let intent = Intent::feature(ConfigIntent {
            operation: ChangeOperation::Approve {
                change: change.clone(),
                hash: hash.as_str().into(),
            },
        });
        let principal = fixture.tenant.caller(identity).unwrap();
        let plan = plan(&CHECKS, fixture.tenant.call(&principal), intent)?;
        match plan.command {
            Command::Txn(txn) => assert!(fixture.tenant.apply(&txn)),
            other => panic!("{other:?}"),
        }
        Ok::<_, Rejection>(fixture.plan("root", &change).waiting.unwrap().approvals.len())
    };
    for own in ["t1", "t2"] {
        assert_eq!(approve(own).unwrap_err().code(), "OWN_APPROVAL");
    }
    assert_eq!(approve("t5").unwrap_err().code(), "PERSON_REQUIRED");
    assert_eq!(approve("t3"), Ok(1));
    // Another token of the same person does not count as another approver.
    assert_eq!(approve("t4"), Ok(1));
}

#[test]
fn a_search_finds_only_what_the_caller_may_see() {
    let mut fixture = VisibilityFixture::open(&[("list read", "environment/prod/shop")]);
    let flags = r#"{"flags":{"express-pay":{"variants":{"off":false},"default":"off"}}}"#;
    let edits = vec![
        content(
            "shop/limits@environment/prod",
            r#"{"limit":{"ceiling":200,"open":null},"note":"canary bird","max":2,"old":null}"#,
        ),
        content("shop/limits@environment/dev", r#"{"limit":{"ceiling":5}}"#),
        content("shop/flags@environment/prod", flags),
    ];
    fixture.commit("root", edits).unwrap();
    let search = |user: &str, text: &str, environment: &str| {
        let search = reads::Search {
            words: Words::new(text),
            environment: Some(Environment::new(environment).unwrap()),
            ..reads::Search::default()
        };
        fixture.read(user, &search)
    };
    let values = |user: &str, text: &str| {
        let found = search(user, text, "prod").unwrap().values.into_iter();
        let each = found.map(|found| {
            format!("{} {}={}", found.layer.place, found.path, json::write(&found.value))
        });
        each.collect::<Vec<_>>()
    };
    // The environment of the search comes first.
    assert_eq!(
        values("root", "CEILING limit"),
        ["environment/prod /limit/ceiling=200", "environment/dev /limit/ceiling=5"]
    );
    assert_eq!(values("root", "ceiling dev"), ["environment/dev /limit/ceiling=5"]);
    assert_eq!(values("eve", "ceiling limit"), ["environment/prod /limit/ceiling=200"]);
    assert_eq!(values("eve", "brid canary"), [] as [&str; 0]);
    assert_eq!(values("eve", "canari"), ["environment/prod /note=\"canary bird\""]);
    // Everything that she finds without words is in `prod` of `shop`.
    let all = format!("{:?}", search("eve", "", "prod").unwrap());
    assert!(all.contains("limits") && !all.contains("vault") && !all.contains("dev"), "{all}");
    assert!(format!("{:?}", search("root", "", "prod").unwrap()).contains("vault"));
    assert!(search("eve", "ceiling", "dev").is_err());

    let flags = search("eve", "expres", "prod").unwrap().flags;
    assert_eq!((flags.len(), &*flags[0].name), (1, "express-pay"));
    assert!(flags[0].definition.is_some());
}

#[test]
fn a_search_finds_effective_values_from_layers_that_the_caller_may_not_read() {
    let mut fixture = VisibilityFixture::open(&[("list read", "environment/prod/shop")]);
    let flags = r#"{"flags":{"express-pay":{"variants":{"off":false},"default":"off"}}}"#;
    let edits = vec![
        content(
            "shop/limits@defaults",
            r#"{"basket":50,"hidden":7,"note":"${ref:shop/texts#/a}"}"#,
        ),
        content("shop/limits@environment/prod", r#"{"hidden":8,"max":2,"old":null}"#),
        content("shop/limits@environment/dev", r#"{"basket":51}"#),
        content("shop/texts@defaults", r#"{"a":"referenced"}"#),
        content("shop/flags@defaults", flags),
        content("*/regions@defaults", r#"{"home":"earth"}"#),
    ];
    fixture.commit("root", edits).unwrap();
    let search = |user: &str, text: &str| {
        let environment = Some(Environment::new("prod").unwrap());
        let words = Words::new(text);
        fixture.read(user, &reads::Search { words, environment, ..Default::default() }).unwrap()
    };
    let values = |user: &str, text: &str| {
        let found = search(user, text).values.into_iter();
        let each = found.map(|found| {
            let at = found.application.map(|name| format!(" in {name}")).unwrap_or_default();
            format!("{}{at} {}={}", found.layer, found.path, json::write(&found.value))
        });
        each.collect::<Vec<_>>()
    };
    assert_eq!(values("eve", "basket"), ["shop/limits at defaults /basket=50"]);
    assert_eq!(values("eve", "basket prod"), ["shop/limits at defaults /basket=50"]);
    assert_eq!(values("eve", "hidden"), ["shop/limits at environment/prod /hidden=8"]);
    assert_eq!(values("root", "hidden").len(), 2);
    assert_eq!(values("eve", "note referenced"), ["shop/limits at defaults /note=\"referenced\""]);
    let common = "regions of all applications at defaults in shop /home=\"earth\"";
    assert_eq!(values("eve", "earth"), [common]);
    assert_eq!(values("root", "earth"), [common]);
    assert!(values("eve", "canary").is_empty());

    let found = search("eve", "express");
    assert_eq!((found.flags.len(), found.flags[0].definition.is_some()), (1, true));
    let documents = search("eve", "shop/").documents;
    let documents: Vec<String> = documents.iter().map(|(_, name)| name.to_string()).collect();
    // Documents of all applications come first, and `limits` is one of them.
    assert_eq!(documents, ["limits", "regions", "flags", "texts"]);
}

#[test]
fn waiting_changes_have_plans_only_for_those_who_may_read_them() {
    let grants = [("list read_meta", "environment"), ("read read_masked", "environment/prod/shop")];
    let mut fixture = VisibilityFixture::open(&grants);
    for at in ["shop/limits@environment/prod", "vault/keys@environment/prod"] {
        let set = fixture.set(vec![content(at, r#"{"max":3}"#)]);
        fixture.operation("root", ChangeOperation::Propose(set)).unwrap();
    }
    let plans = |user: &str, count: usize| {
        let found = fixture.read(user, &reads::WaitingPlans { count }).unwrap();
        found.iter().map(|plan| plan.set.id.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(plans("root", 20), ["c3", "c2"]);
    assert_eq!(plans("root", 1), ["c3"]);
    assert_eq!(plans("eve", 20), ["c2"]);
}

#[test]
fn a_search_continues_after_the_last_document() {
    let mut fixture = VisibilityFixture::open(&[]);
    let many: Vec<String> = (0..20_000).map(|number| format!(r#""s{number}":1"#)).collect();
    let many = format!("{{{}}}", many.join(","));
    let names: Vec<String> = (0..6).map(|number| format!("shop/many{number}@defaults")).collect();
    fixture.commit("root", names.iter().map(|name| content(name, &many)).collect()).unwrap();
    let mut search = reads::Search { words: Words::new("s7"), limit: 2, ..Default::default() };
    let first = fixture.read("root", &search).unwrap();
    assert_eq!(first.values.len(), 2);
    let (_, last) = first.next.clone().unwrap();
    assert_eq!(last.as_str(), "many4");
    search.after = first.next;
    let second = fixture.read("root", &search).unwrap();
    assert!(second.values.iter().all(|found| found.layer.document.as_str() == "many5"));
    assert_eq!(second.next, None);
}

#[test]
fn a_revert_in_an_edited_list_needs_read_on_what_becomes_visible_again() {
    for (regular, is_refused) in [("${ref:vault/keys#/db}", true), ("plain", false)] {
        let mut fixture =
            VisibilityFixture::open(&[("read propose rollback", "environment/prod/shop")]);
        fixture.tenant.level = meridian_domain::level::NEWEST;
        let page = |text: &str, size: u32| {
            let list = format!(r#"{{"rows":[{{"text":"{text}","size":{size}}}]}}"#);
            vec![content("shop/page@environment/prod", &list)]
        };
        fixture.commit("root", page(regular, 1)).unwrap();
        let now_ms = fixture.tenant.now_ms;
        let start = ChangeSet { not_before_ms: now_ms + 1_000, ..fixture.set(page("sale", 1)) };
        let change = start.id.clone();
        let revert = vec![Edit::Revert { change: change.clone(), scope: ChangeScope::Values }];
        let end = ChangeSet { not_before_ms: now_ms + 9_000, ..fixture.set(revert.clone()) };
        for set in [start, end] {
            fixture.operation("root", ChangeOperation::Propose(set)).unwrap();
        }
        fixture.tenant.now_ms += 1_000;
        fixture.operation("root", ChangeOperation::Apply { change }).unwrap();
        fixture.commit("root", page("sale", 2)).unwrap();

        let early_end = ChangeSet { not_before_ms: now_ms + 5_000, ..fixture.set(revert) };
        let outcome = fixture.operation("eve", ChangeOperation::Propose(early_end));
        assert_eq!((is_forbidden(&outcome), outcome.is_ok()), (is_refused, !is_refused));
    }
}

#[test]
fn undoing_needs_read_on_what_becomes_visible_again() {
    let mut fixture = VisibilityFixture::open(&[("read", "environment/prod/shop")]);
    let operator = |fixture: &mut VisibilityFixture, name: &str| {
        let role = "meridian:operator".into();
        let assignment = Assignment { role, ..Assignment::default() };
        let subject = Subject::User(name.into());
        fixture.tenant.change("root", AccessChange::Assign { subject, assignment }).unwrap();
    };
    operator(&mut fixture, "eve");
    let to = |revision, scope| {
        vec![Edit::Restore { to: When::Revision(revision), application: None, scope }]
    };
    let numbers = fixture.tenant.revision;
    fixture.commit("root", vec![content("shop/limits@environment/prod", "{}")]).unwrap();
    fixture.commit("eve", to(numbers, ChangeScope::Values)).unwrap();

    let page = |text: &str| vec![content("shop/page@environment/prod", text)];
    fixture.commit("root", page(r#"{"db":"${ref:vault/keys#/db}"}"#)).unwrap();
    fixture.commit("root", vec![environment("dev", "prod", &[])]).unwrap();
    let all = fixture.tenant.revision;
    fixture.commit("root", page("{}")).unwrap();
    let without_reference = ChangeId::new(&format!("c{}", fixture.changes)).unwrap();
    let revert = Edit::Revert { change: without_reference, scope: ChangeScope::Values };
    assert!(is_forbidden(&fixture.commit("eve", vec![revert])));
    assert!(is_forbidden(&fixture.commit("eve", to(all, ChangeScope::Values))));
    fixture.commit("root", to(all, ChangeScope::Values)).unwrap();

    // Earlier versions stored the label with a proposal, and it can move later.
    let label = |revision| Edit::SetLabel { name: RevisionLabel::new("good").unwrap(), revision };
    let grant = AccessChange::Grant {
        role: "role".into(),
        granted: GrantSpec {
            effect: Effect::Allow,
            verbs: verbs("propose"),
            scope: Scope::Prefix { space: Space::CONFIG, prefix: Bytes::new() },
            conditions: Conditions::default(),
        },
    };
    fixture.tenant.change("root", grant).unwrap();
    let note = |text: &str| content("vault/note@defaults", text);
    fixture.commit("root", vec![label(numbers), note("{}")]).unwrap();
    let to_label = When::Label(RevisionLabel::new("good").unwrap());
    let scope = ChangeScope::Values;
    let shop = Some(Application::new("shop").unwrap());
    let own_note = Edit::SetContent {
        layer: layer("vault/note@defaults"),
        content: json::read(br#"{"a":1}"#).unwrap(),
        source: None,
        base: Some(fixture.tenant.revision),
    };
    let restore = Edit::Restore { to: to_label, application: shop, scope };
    let set = fixture.set(vec![own_note, restore]);
    let change = set.id.clone();
    fixture.operation("eve", ChangeOperation::Propose(set.clone())).unwrap();
    fixture.tenant.replace_waiting(set);
    fixture.commit("root", page("{}")).unwrap();
    // The other edit of the change is outdated, too.
    fixture.commit("root", vec![label(all), note(r#"{"b":2}"#)]).unwrap();
    assert!(is_forbidden(&fixture.operation("eve", ChangeOperation::Rebase { change })));

    // Another parent is a setting: it becomes visible only with the settings.
    fixture.commit("root", vec![environment("dev", "base", &[])]).unwrap();
    assert!(is_forbidden(&fixture.commit("eve", to(all, ChangeScope::Settings))));
    // Operators who cannot read anything see nothing new.
    let sam = AccessChange::UserAdd { name: "sam".into(), password: None };
    fixture.tenant.change("root", sam).unwrap();
    operator(&mut fixture, "sam");
    fixture.commit("sam", to(all, ChangeScope::Settings)).unwrap();
}

#[test]
fn lists_have_no_values_for_callers_who_may_only_read_paths() {
    let levels = r#"{"service":"web","objectives":[
        {"name":"pages","type":"availability","target":0.999,"goodQuery":"good","totalQuery":"all"}]}"#;
    let scaling = r#"{"mode":"ForecastOnly","historyDays":28,"limits":{"minReplicas":2,"maxReplicas":9},
        "metricSpecifications":[{"predefinedMetricPair":"Custom","query":"load","targetValue":10}]}"#;
    for (granted, expected) in [("list read_masked", (0, 0)), ("list read", (1, 1))] {
        let mut fixture = VisibilityFixture::open(&[(granted, "environment/prod/shop")]);
        let edits = vec![
            content("shop/sla-targets@environment/prod", levels),
            content("shop/predictive-scaling@environment/prod", scaling),
        ];
        fixture.commit("root", edits).unwrap();
        let found = |user: &str| {
            let levels = ListLevels { application: None };
            let levels = fixture.read(user, &levels).unwrap().levels.len();
            (levels, fixture.read(user, &ListForecasts(None)).unwrap().forecasts.len())
        };
        assert_eq!(found("root"), (1, 1));
        assert_eq!(found("eve"), expected, "{granted}");
    }
}

#[test]
fn a_page_of_documents_needs_a_limited_number_of_decisions() {
    // Eve sees the names of the environments, but none of the documents.
    let mut fixture = VisibilityFixture::open(&[("list", "environment")]);
    let by = WriteStamp {
        revision: 0,
        author: "root".into(),
        at_ms: 1,
        change: ChangeId::new("many").unwrap(),
    };
    let mut put = |key: &Key, state: Bytes| {
        let kv = KeyValue {
            key: key.encode(),
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            value: Row::new(state, vec![by.clone()]).encode(),
            lease: 0,
        };
        fixture.tenant.keys.insert((Space::CONFIG, kv.key.clone()), kv);
    };
    for number in 0..200 {
        let name = Environment::new(&format!("e{number}")).unwrap();
        put(&Key::Environment(name), EnvironmentState::default().encode());
        let document = Key::Content(layer(&format!("shop/many{number:03}@defaults")));
        put(&document, json::read(b"1").unwrap().encode());
    }
    let (mut find, mut pages) = (reads::FindDocuments::default(), vec![]);
    loop {
        let page = fixture.read("eve", &find).unwrap();
        pages.push(page.documents.len());
        find.after = page.next;
        if find.after.is_none() {
            break;
        }
    }
    assert!(pages.len() > 1, "{pages:?}");
    assert_eq!(fixture.read("root", &reads::FindDocuments::default()).unwrap().next, None);
}
