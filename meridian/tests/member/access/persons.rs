//! The person behind a credential: tokens end with their holder, give administrators nothing more, and never count as a second person.

use super::SecuredMember;
use super::configuration::run;
use super::team::{expect, join, start};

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
