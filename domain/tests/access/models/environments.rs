//! Permissions while environments move in their tree.

use meridian_domain::limits::ENVIRONMENTS_MAX;

use super::*;

fn cover_children(tenant: &mut TestTenant, are_included: bool) {
    tenant.change("root", AccessChange::ChildEnvironmentsSet { are_included }).unwrap();
}

/// Members keep compiled permissions until the revision of the rules changes.
#[test]
fn cached_permissions_follow_every_move() {
    let places = ["", "granted", "below", "other"].map(|parent| [(parent, 0), (parent, 1)]);
    let places = places.as_flattened();
    for (from, to) in places.iter().flat_map(|from| places.iter().map(move |to| (*from, *to))) {
        let tree = [("granted", ""), ("below", "granted"), ("other", "")];
        let mut tenant = configured(tree.map(|(name, parent)| environment(name, parent, 0)).into());
        cover_children(&mut tenant, true);
        grant(&mut tenant, "read", path("environment/granted"));
        let (subject, assignment) =
            (Subject::User("root".into()), Assignment::of("meridian:on-call"));
        tenant.change("root", AccessChange::Assign { subject, assignment }).unwrap();
        let eve = Identity::user(tenant.record.id, "eve");
        let mut cached = tenant.rights(&eve).unwrap();

        for (parent, approvals) in [from, to] {
            let compiled_at = tenant.rules_revision;
            let set = set(&tenant, vec![environment("moved", parent, approvals)]);
            let set = ChangeSet { break_glass: true, reason: "move".into(), ..set };
            tenant.write("root", intent(ChangeOperation::Commit(set))).unwrap();
            if tenant.rules_revision != compiled_at {
                cached = tenant.rights(&eve).unwrap();
            }
            assert_eq!(
                may_read(&cached, "environment/moved/shop/limits"),
                ["granted", "below"].contains(&parent) && approvals == 0,
                "from {from:?} to {to:?}"
            );
        }
    }
}

#[test]
fn a_move_gives_its_author_no_further_secrets_in_a_tree_of_any_size() {
    let tree = [("parent", ""), ("moved", ""), ("child", "moved")];
    for (size, are_included) in [(3, false), (3, true), (ENVIRONMENTS_MAX, true)] {
        for revealed in subsets(&tree.map(|(name, _)| name)) {
            let named = tree.iter().map(|(name, parent)| environment(name, parent, 0));
            let others = (tree.len()..size).map(|number| environment(&format!("e{number}"), "", 0));
            let mut tenant = configured(named.chain(others).collect());
            cover_children(&mut tenant, are_included);
            grant(&mut tenant, "read write", Scope::Tenant);
            for name in &revealed {
                grant(&mut tenant, "reveal", path(&format!("secret/environment/{name}")));
            }

            let [parent, moved, child] = tree.map(|(name, _)| revealed.contains(&name));
            let inherits_secrets = (moved || child) && !parent;
            let extends_role = are_included && parent && !moved;
            let may_place = |parent| {
                let set = set(&tenant, vec![environment("moved", parent, 0)]);
                eve_may(&tenant, ChangeOperation::Commit(set))
            };
            let case = format!("{revealed:?} of {size}, with children: {are_included}");
            assert_eq!(may_place("parent"), !inherits_secrets && !extends_role, "{case}");
            assert!(may_place(""), "{case}");
        }
    }
}
