//! Sends HTTP requests, each on a connection of its own.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::api::{Answer, TIMEOUT};

pub struct Request {
    /// The verb and the path with its query, such as `POST /v1/changes`.
    pub line: String,
    pub body: String,
}

pub struct Response {
    /// The body of a success; one that is no JSON is in the field `body`.
    pub answer: Answer,
    /// The first cookie that it sets, as `NAME=VALUE`.
    pub cookie: Option<String>,
}

impl Request {
    /// Headers without a value are left out.
    pub fn send(&self, url: &str, headers: &[(&'static str, &str)]) -> Response {
        let (host, Self { line, body }) = (url.trim_start_matches("http://"), self);
        // Responses of version 1.0 have no chunks, and end with their connection.
        let mut text = format!("{line} HTTP/1.0\r\nhost: {host}\r\n");
        for (name, value) in headers.iter().filter(|(_, value)| !value.is_empty()) {
            text += &match *name {
                "token" => format!("authorization: Bearer {value}\r\n"),
                _ => format!("{name}: {value}\r\n"),
            };
        }
        text += &format!("content-type: application/json\r\ncontent-length: {}\r\n", body.len());
        let (mut stream, mut response) = (TcpStream::connect(host).unwrap(), vec![]);
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(format!("{text}\r\n{body}").as_bytes()).unwrap();
        stream.read_to_end(&mut response).unwrap_or_else(|error| panic!("{line}: {error}"));
        Response::parse(&String::from_utf8_lossy(&response))
    }
}

impl Response {
    fn parse(text: &str) -> Self {
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap();
        let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: "));
        let value: Value = serde_json::from_str(body).unwrap_or_else(|_| json!({"body": body}));
        // Streams of etcd's gateway have their error in the body.
        let answer = if status.starts_with('2') && value.get("error").is_none() {
            Ok(value)
        } else {
            Err(format!("{status} {}", value["message"].as_str().unwrap_or(body)))
        };
        Self { answer, cookie: cookie.and_then(|all| all.split(';').next()).map(str::to_owned) }
    }
}
