//! The part of GitHub's REST API that the example workflow uses, on a Unix socket for `gh`.

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use axum::routing::{get, patch};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde_json::{Value, json};

/// Small, so that the workflow has to read several pages.
const PAGE: usize = 2;
const COMMENTS: &str = "/repos/acme/conf/issues/7/comments";

type Shared = State<Arc<GitHub>>;

#[derive(Default)]
pub struct GitHub {
    /// Those of the pull request 7. The id of each is its index.
    comments: Mutex<Vec<Value>>,
    pull_requests: Mutex<Vec<Value>>,
}

impl GitHub {
    pub fn start(socket: &std::path::Path) -> Arc<Self> {
        let github = Arc::new(Self::default());
        let router = Router::new()
            .route(COMMENTS, get(list_comments).post(add_comment))
            .route("/repos/acme/conf/issues/comments/{id}", patch(edit_comment))
            .route("/repos/acme/conf/commits/{commit}/pulls", get(list_pull_requests))
            .with_state(Arc::clone(&github));
        let listener = tokio::net::UnixListener::bind(socket).unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await });
        github
    }

    /// Adds a pull request with a commit, and returns its address.
    pub fn open(&self, commit: &str, is_merged: bool) -> String {
        let mut all = self.pull_requests.lock();
        let url = format!("https://git.example/acme/conf/pull/{}", all.len() + 7);
        let merged_at = is_merged.then_some("2026-01-31T12:00:00Z");
        all.push(json!({"html_url": url, "merged_at": merged_at, "base": {"ref": "main"}, "head": {"sha": commit}}));
        url
    }

    pub fn comment(&self, user: &str, body: &str) {
        let mut all = self.comments.lock();
        let id = all.len();
        all.push(json!({"id": id, "user": {"login": user}, "body": body}));
    }

    pub fn comments(&self) -> Vec<String> {
        self.comments.lock().iter().map(|it| it["body"].as_str().unwrap().to_owned()).collect()
    }
}

async fn list_comments(
    State(github): Shared,
    Query(query): Query<HashMap<String, usize>>,
) -> (HeaderMap, Json<Value>) {
    let (all, page) = (github.comments.lock(), query.get("page").copied().unwrap_or(1));
    let mut headers = HeaderMap::new();
    if all.len() > page * PAGE {
        let next =
            format!("<http://api.github.localhost{COMMENTS}?page={}>; rel=\"next\"", page + 1);
        headers.insert("link", next.parse().unwrap());
    }
    (headers, Json(all.iter().skip((page - 1) * PAGE).take(PAGE).cloned().collect()))
}

async fn add_comment(State(github): Shared, Json(request): Json<Value>) {
    github.comment("github-actions[bot]", request["body"].as_str().unwrap());
}

async fn edit_comment(State(github): Shared, Path(id): Path<usize>, Json(request): Json<Value>) {
    github.comments.lock()[id]["body"] = request["body"].clone();
}

async fn list_pull_requests(State(github): Shared, Path(commit): Path<String>) -> Json<Value> {
    let all = github.pull_requests.lock();
    Json(all.iter().filter(|it| it["head"]["sha"] == commit).cloned().collect())
}
