//! Queries of a service with the limits of Mimir: it needs a header, refuses long ranges, and explains that in plain text.

use std::time::Duration;

use meridian_notifier::prometheus::range;
use meridian_notifier::{Client, Endpoint};
use serde_json::json;

use super::http::{Reply, Request, Server};

const HOUR_MS: u64 = 3_600_000;

fn mimir(request: &Request) -> Reply {
    let body = String::from_utf8_lossy(&request.body);
    let number = |name: &str| {
        let text = body.split('&').find_map(|field| field.strip_prefix(name)).unwrap();
        text.parse::<f64>().unwrap() as u64
    };
    let (start, end) = (number("start="), number("end="));
    match request.header("x-scope-orgid") {
        "" => (401, "", "no org id\n".into()),
        "shop" if end - start > 86_400 => (400, "", "the time range exceeds the limit".into()),
        "shop" => {
            let values: Vec<_> = (start..=end).step_by(3_600).map(|at| json!([at, "1"])).collect();
            let data = json!({"resultType": "matrix", "result": [{"values": values}]});
            (200, "", json!({"status": "success", "data": data}).to_string())
        }
        other => (500, "", format!("{other} is unknown")),
    }
}

#[tokio::test]
async fn a_history_is_read_in_pieces_that_shrink() {
    let (server, client) = (Server::start(mimir).await, Client::new(Duration::from_secs(10)));
    let read = async |headers: &str| {
        let text = format!(
            "name = 'm'\nkind = 'prometheus'\nurl = '{}'\nheaders = {{ {headers} }}",
            server.url
        );
        let endpoint: Endpoint = toml::from_str(&text).unwrap();
        assert!(!format!("{endpoint:?}").contains("hidden"));
        let found = range(&client, &endpoint, "up", HOUR_MS, 200 * HOUR_MS, HOUR_MS).await;
        found.map_err(|why| why.to_string())
    };
    let expected: Vec<_> = (1..=200).map(|hour| (hour * HOUR_MS, 1.0)).collect();
    assert_eq!(read("X-Scope-OrgID = 'shop'").await, Ok(expected));
    assert_eq!(server.requests().len(), 2 + 20);
    assert!(read("").await.unwrap_err().ends_with("401: no org id"));
    assert!(read("X-Scope-OrgID = 'hidden'").await.unwrap_err().ends_with("500: *** is unknown"));
    assert_eq!(server.requests().len(), 22 + 1 + 5);
}
