//! The person behind a credential: tokens end with their holder, give administrators nothing more, and never count as a second person.

use meridian_domain::intent::Intent;
use meridian_proto::etcdserverpb as pb;

use super::configuration::run;
use super::jwt::{Authority, trust};
use super::team::{expect, join, start};
use super::{SecuredMember, user, with};

const ENDED: &str = "no invalid auth token";

/// Issues a token. Returns its secret and its id.
async fn issue(secured: &SecuredMember, by: &str, holder: &str, roles: &str) -> (String, String) {
    let roles = roles.split(' ').map(|role| format!("--role {role}"));
    let roles = roles.collect::<Vec<_>>().join(" ");
    let line = format!("access token issue {holder} {roles} --ttl 1h -o json");
    let (succeeded, output) = run(secured, by, &line).await;
    assert!(succeeded, "{line}: {output}");
    let token: serde_json::Value = serde_json::from_str(&output).unwrap();
    let text = |name: &str| token[name].as_str().unwrap().to_owned();
    (text("secret"), text("id"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_ends_with_its_holder() {
    let secured = start().await;
    let root = &*secured.root;
    let write = "config set shop/limits /max 2 --env dev";
    let (program, _) = issue(&secured, root, "dev", "meridian:editor").await;
    join(&secured, "dev", &[]).await;
    let (full, _) = issue(&secured, root, "user:dev", "meridian:editor").await;
    let (short, _) = issue(&secured, root, "dev", "meridian:editor").await;
    let steps = [
        (&*full, write, "ok"),
        (root, "access user disable dev", "ok tokens"),
        (&full, write, ENDED),
        (&short, write, ENDED),
        (root, "access token issue dev --role r --ttl 1h", "no is disabled"),
        (root, "access user enable dev", "ok"),
        (&short, write, "ok"),
        (root, "access user delete dev", "ok tokens have ended"),
        (&full, write, ENDED),
        (root, "access token issue user:dev --role r --ttl 1h", "no does not exist"),
        (root, "access token issue jwt:idp|dev --role r --ttl 1h", "no does not trust"),
        (root, "access user create dev --no-password", "ok"),
        (&full, write, ENDED),
        (&short, write, ENDED),
        // It was issued before there was such a user.
        (&program, write, "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

const READ: &str = "config get shop/limits --env prod";
const DENIED: &str = "no permission denied";

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_obtains_no_permission_for_themselves() {
    let secured = start().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin", "r"]).await;
    let (program, program_id) = issue(&secured, adm, "ci", "meridian:reader").await;
    let (deputy, _) = issue(&secured, adm, "setup", "meridian:policy-admin").await;
    let (_, own_id) = issue(&secured, root, "adm", "meridian:viewer").await;
    let bind = |id: &str, role: &str| format!("access bind add token:{id} meridian:{role}");
    let (beyond, own) = ("no which its issuer does not have", "no their own permissions");
    let steps = [
        (&*program, READ, "ok max: 1"),
        (adm, "access token issue adm --role meridian:secret-reader --ttl 1h", beyond),
        (adm, "access token issue adm@example.com --role meridian:reader --ttl 1h", beyond),
        (adm, "access token issue ci --role meridian:on-call --ttl 1h", beyond),
        (adm, "access token issue alice --role meridian:approver --ttl 1h", beyond),
        (adm, &bind(&program_id, "on-call"), beyond),
        (adm, &bind(&program_id, "editor"), "ok"),
        (adm, &bind(&own_id, "reader"), own),
        (root, "access token issue adm --role meridian:auditor --ttl 1h", "no duties"),
        (&deputy, "access token issue ci --role meridian:approver --ttl 1h", beyond),
        (&deputy, "access token issue adm --role meridian:reader --ttl 1h", beyond),
        (&deputy, "access bind add adm meridian:reader", own),
        (&deputy, "access bind add nobody meridian:reader", "ok"),
        (adm, "access grant add r read --config --path environment", own),
        (&deputy, "access grant add r read --config --path environment", own),
        (adm, "access role put r --parent meridian:reader", own),
        (adm, "access grant add r read --config --path environment/prod --deny", "ok"),
        (adm, "access grant remove r 1", own),
        (adm, "access bind remove adm r", own),
        (adm, "access role delete r", own),
        (adm, READ, DENIED),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_bypasses_approvals_only_where_and_while_its_issuer_may() {
    let secured = start().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    expect(&secured, &[(adm, "access role put robot --parent meridian:editor", "ok")]).await;
    let (robot, _) = issue(&secured, adm, "robot", "robot").await;
    let on_call = "meridian:on-call --config --path environment/prod/shop";
    let urgent = "config set shop/limits /max 6 --env prod --break-glass -m now";
    let steps = [
        (adm, "access grant add robot bypass --whole-tenant", "ok"),
        (&robot, urgent, DENIED),
        (root, &format!("access bind add adm {on_call}"), "ok"),
        (&robot, urgent, "ok"),
        (&robot, "config set shop/limits /min 6 --break-glass -m now", DENIED),
        (root, "access user delete adm", "ok"),
        (&robot, urgent, DENIED),
        // The program keeps its other permissions.
        (&robot, "config set shop/limits /max 6 --env dev", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_can_require_a_second_administrator() {
    let secured = start().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    let other = &*join(&secured, "other", &["meridian:tenant-admin"]).await;
    let (earlier, _) = issue(&secured, adm, "earlier", "meridian:reader").await;
    expect(&secured, &[(adm, "access policy set --second-person true", "ok required")]).await;
    let (program, id) = issue(&secured, adm, "ci", "meridian:reader r").await;
    let (deputy, _) = issue(&secured, adm, "other", "meridian:policy-admin meridian:reader").await;
    let (grandchild, _) = issue(&secured, &deputy, "more", "meridian:reader").await;
    let confirm = &*format!("access token confirm {id}");
    let bind = &*format!("access bind add token:{id} meridian:secret-reader");
    let steps = [
        (&*earlier, READ, "ok"),
        (&program, READ, DENIED),
        (&grandchild, READ, DENIED),
        (adm, confirm, "no cannot confirm"),
        (&deputy, confirm, "no cannot confirm"),
        (adm, "access token list", "ok not confirmed"),
        (other, confirm, "ok"),
        (other, confirm, "ok"),
        (&program, READ, "ok max: 1"),
        (adm, bind, "no their own permissions"),
        (adm, "access grant add r reveal --whole-tenant", "no their own permissions"),
        (other, bind, "ok"),
        (adm, "auth disable", "no needs the role root"),
        (adm, "access policy set --second-person false", "no needs the role root"),
        (adm, "access user create certified --no-password", "ok"),
    ];
    expect(&secured, &steps).await;
    let mut auth = secured.auth().await;
    let refused = auth.user_add(with(adm, user("puppet"))).await.unwrap_err();
    assert!(refused.message().contains("needs the role root"), "{refused}");
    let (name, password) = ("alice".into(), "known to adm".into());
    let reset = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    auth.user_change_password(with(adm, reset.clone())).await.unwrap_err();
    let pipeline = &secured.member.server().pipeline;
    let ctx = pipeline.context(&with(adm, ())).unwrap();
    let own_issuer = trust(vec![Authority::start().await.issuer()]);
    pipeline.write(&ctx, Intent::Access(own_issuer.clone())).await.unwrap_err();

    expect(&secured, &[(root, "access policy set --second-person false", "ok")]).await;
    auth.user_change_password(with(adm, reset)).await.unwrap();
    pipeline.write(&ctx, Intent::Access(own_issuer)).await.unwrap();
    secured.member.stop().await;
}
