//! Layers stay the files that somebody wrote: in directories, in edits, and over HTTP.

use std::path::Path;

use crate::command_line::run;
use crate::rest::send_request;
use crate::test_member::TestMember;

const FILES: [(&str, &str); 6] = [
    (
        "gateway/defaults.yml",
        "# first match\nroutes:\n    users: /u # new\n    all: /**\ndebug: no\n",
    ),
    ("gateway/environment/prod.toml", "# live\n[routes]\nadmin = '/a'\n"),
    ("net/defaults.json", "{\r\n  // .NET\r\n  \"Log\": {\"Level\": \"Info\"},\r\n}"),
    ("java/defaults.properties", "! old\nz.b : 1\na=2\n"),
    ("env/defaults.env", "export Z='a b' # why\n"),
    ("nginx.conf/defaults.conf", "listen 80;\n# public\ndeny all;\n"),
];

fn put(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

async fn start_with_files(folder: &Path) -> TestMember {
    let member = TestMember::start().await;
    put(folder, "applications.yaml", "shop: {}\n");
    put(folder, "environments.yaml", "prod: {}\n");
    for (name, text) in FILES {
        put(folder, &format!("documents/shop/{name}"), text);
    }
    run(&member, &format!("apply -f {}", folder.display())).await.ok();
    member
}

#[tokio::test(flavor = "multi_thread")]
async fn an_applied_directory_is_exported_with_the_same_bytes() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let member = start_with_files(from.path()).await;
    run(&member, &format!("export {}", to.path().display())).await.ok();
    for (name, text) in FILES {
        let exported = std::fs::read_to_string(to.path().join("documents/shop").join(name));
        assert_eq!(exported.unwrap(), text, "{name}");
    }
    let effective = run(&member, "config get shop/gateway --env prod -o json").await;
    let in_order = r#"{"routes":{"users":"/u","all":"/**","admin":"/a"},"debug":"no"}"#;
    assert!(effective.ok().contains(in_order), "{effective:?}");
    let env = run(&member, "config get shop/net --format env --separator __ --unquoted").await;
    assert_eq!(env.ok(), "LOG__LEVEL=Info\n");

    run(&member, "config set shop/gateway /routes/users /v2").await.ok();
    let layer = run(&member, "config layer shop/gateway").await;
    assert_eq!(layer.ok(), FILES[0].1.replace("/u ", "/v2 "));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn texts_and_comments_are_changed_over_http_and_differ_by_line() {
    let folder = tempfile::tempdir().unwrap();
    let member = start_with_files(folder.path()).await;
    let authority = member.authority();
    for (document, media_type, text, extension, line) in [
        ("nginx.conf", "text/plain", FILES[5].1.replace("deny", "allow"), "conf", "+ allow all;"),
        ("gateway", "application/yaml", FILES[0].1.replace("first", "any"), "yml", "+ # any match"),
    ] {
        let path = format!("/v1/config/shop/{document}/content");
        let (request, header) = (format!("PUT {path}"), format!("Content-Type: {media_type}"));
        let written = send_request(&authority, &request, &[&header], &text).await;
        assert_eq!(written.status, 200, "{}", written.body);
        let read = send_request(&authority, &format!("GET {path}?format=source"), &[], "").await;
        assert_eq!((&read.body, &*read.headers["meridian-extension"]), (&text, extension));
        let id = written.json()["id"].as_str().unwrap().to_owned();
        let shown = run(&member, &format!("change show {id} -o table")).await;
        assert!(shown.ok().contains(line), "{shown:?}");
    }
    let request = "GET /v1/config/shop/nginx.conf?format=text";
    assert!(send_request(&authority, request, &[], "").await.body.ends_with("\nallow all;\n"));
    member.stop().await;
}
