//! The warning about API tokens that are in use shortly before they expire.

use std::time::Duration;

use meridian_client::{Client, Options};
use serde_json::Value;

use super::SecuredMember;
use super::configuration::{run, run_all};

/// Issues a token whose warning period lasts twelve seconds. Returns its id and a client with it.
async fn issue(secured: &SecuredMember, holder: &str) -> (String, Client) {
    let line = format!("access token issue {holder} --role r --ttl 1m -o json");
    let (_, issued) = run(secured, &secured.root, &line).await;
    let issued: Value = serde_json::from_str(issued.lines().next().unwrap()).unwrap();
    let token = issued["secret"].as_str().unwrap();
    let options = Options { token: Some(token.into()), ..Options::default() };
    let client = Client::lazy([secured.member.authority()], options).unwrap();
    (token.split('_').nth(2).unwrap().to_owned(), client)
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_the_tokens_that_are_used_near_their_end() {
    let secured = SecuredMember::start().await;
    run_all(&secured, &["access grant add r read,watch --path k"]).await;
    let (replaced_id, replaced) = issue(&secured, "replaced").await;
    let (watcher_id, watcher) = issue(&secured, "watcher").await;
    let (reader_id, reader) = issue(&secured, "reader").await;
    replaced.get("k/a").await.unwrap();
    let _watch = watcher.watch("k/a").await.unwrap();
    let status = async || run(&secured, &secured.root, "status -o json").await.1;

    // The request fails if the token has expired without a warning.
    let warning = loop {
        reader.get("k/a").await.unwrap();
        let status = status().await;
        if status.contains(&format!("{reader_id} of reader in tenant default at 2")) {
            break status;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    assert!(warning.contains(&watcher_id) && !warning.contains(&replaced_id), "{warning}");

    run_all(&secured, &[&format!("access token revoke {reader_id}")]).await;
    assert!(!status().await.contains(&reader_id));
    secured.member.stop().await;
}
