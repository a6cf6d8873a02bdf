//! Lists as CSV (RFC 4180), for spreadsheets.
//!
//! ```text
//!   no limit          all entries, page by page: a spreadsheet cannot ask for the next page
//!   limit=5000        as many entries, if there are so many
//!   limit=100         the same, and the header `Link` with the next page if there is one
//! ```
//!
//! Only lists with several pages are streamed.
//!
//! If a later page fails, the connection ends before the response does, so that no client takes a part for the whole.
//!
//! Names and reasons can contain anything, also formulas: [`meridian_report::csv`] marks them as text.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, Uri, header};
use meridian_data_plane::service::dispatch::Grpc;
use meridian_http::with_media_type;
use meridian_member::authn::credentials::Peer;
use meridian_member::status::problem::Problem;
use meridian_report::csv;
use prost::Message as _;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage as _, Value,
};

use super::route::Route;
use super::{answer, call, only_message};

/// The number of entries on a page. Larger limits are streamed.
const PAGE: u32 = 1_000;

/// Who sends the requests for the pages.
pub struct Caller {
    pub grpc: Grpc,
    pub metadata: HeaderMap,
    pub peer: Option<Arc<Peer>>,
}

/// The pages of a list that are still to be requested.
struct Pages {
    caller: Caller,
    /// The gRPC method, as `/package.Service/Method`.
    path: String,
    method: MethodDescriptor,
    /// The request for the next page; none after the last one.
    request: Option<DynamicMessage>,
    /// The number of further entries that the caller wants; none: all.
    wanted: Option<u32>,
}

/// The response with the first list in the messages of a method.
pub async fn response(
    caller: Caller,
    route: &Route,
    method: &MethodDescriptor,
    request: Bytes,
    uri: &Uri,
) -> Result<Response<Body>, Problem> {
    let request = answer::read(&method.input(), request)?;
    let limit = request.get_field_by_name("limit").and_then(|limit| limit.as_u32());
    let limit = limit.filter(|limit| *limit > 0);
    let mut pages = Pages {
        caller,
        path: format!("/{}", route.call()),
        method: method.clone(),
        request: Some(request),
        wanted: limit,
    };
    // The errors of the first page have a status of their own.
    let mut text = names(method);
    text += &pages.next().await?.unwrap_or_default();
    let mut next = None;
    let body = if limit.is_some_and(|limit| limit <= PAGE) || pages.request.is_none() {
        while let Some(more) = pages.next().await? {
            text += &more;
        }
        next = pages.next_page(uri);
        Body::from(text)
    } else {
        Body::from_stream(futures::stream::try_unfold((Some(text), pages), next_chunk))
    };
    let mut response = with_media_type(StatusCode::OK, "text/csv; charset=utf-8", body);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
    if let Some(link) = next.and_then(|next| HeaderValue::try_from(next).ok()) {
        headers.insert(header::LINK, link);
    }
    Ok(response)
}

/// The next part of a streamed response: the text that is known already, then page by page.
async fn next_chunk((known, mut pages): Streamed) -> io::Result<Option<(Bytes, Streamed)>> {
    let text = match known {
        Some(known) => Some(known),
        None => pages.next().await.map_err(|problem| io::Error::other(problem.message))?,
    };
    Ok(text.map(|text| (text.into(), (None, pages))))
}

type Streamed = (Option<String>, Pages);

impl Pages {
    /// The lines of the next page; none after the last one.
    async fn next(&mut self) -> Result<Option<String>, Problem> {
        if self.wanted == Some(0) {
            return Ok(None);
        }
        let Some(mut request) = self.request.take() else {
            return Ok(None);
        };
        let size = self.wanted.unwrap_or(PAGE).min(PAGE);
        // A list without pages has no such field, and its only page contains everything.
        let _ = request.try_set_field_by_name("limit", Value::U32(size));
        let Caller { grpc, metadata, peer } = &self.caller;
        let message = request.encode_to_vec();
        let mut answered =
            call(grpc.clone(), &self.path, metadata.clone(), peer.as_ref(), &message).await;
        let page = answer::read(&self.method.output(), only_message(&mut answered).await?)?;
        let (text, count) = lines(&page);
        self.wanted = self.wanted.map(|wanted| wanted.saturating_sub(count));
        let next = page.get_field_by_name("next").map(Cow::into_owned);
        if let Some(next) = next.filter(|next| next.as_u64().is_some_and(|next| next > 0))
            && request.try_set_field_by_name("before", next).is_ok()
        {
            self.request = Some(request);
        }
        Ok(Some(text))
    }

    /// The value of the header `Link`, if there are more entries.
    fn next_page(&self, uri: &Uri) -> Option<String> {
        let before = self.request.as_ref()?.get_field_by_name("before")?.as_u64()?;
        let query = uri.query().unwrap_or_default().split('&');
        let others = query.filter(|pair| !pair.is_empty() && !pair.starts_with("before="));
        let query: Vec<&str> = others.collect();
        Some(format!("<{}?{}&before={before}>; rel=\"next\"", uri.path(), query.join("&")))
    }
}

/// The first list of messages in a message, and the fields of its entries.
fn list(message: &MessageDescriptor) -> Option<(FieldDescriptor, Vec<FieldDescriptor>)> {
    let mut lists = message.fields().filter(FieldDescriptor::is_list);
    lists.find_map(|field| match field.kind() {
        Kind::Message(of) => Some((field, of.fields().collect())),
        _ => None,
    })
}

/// The line with the names of the fields.
fn names(method: &MethodDescriptor) -> String {
    let fields = list(&method.output()).map(|(_, fields)| fields).unwrap_or_default();
    csv::line(fields.iter().map(|field| field.name().to_owned().into()))
}

/// A line for each entry, and their number.
fn lines(message: &DynamicMessage) -> (String, u32) {
    let Some((field, fields)) = list(&message.descriptor()) else {
        return (String::new(), 0);
    };
    let value = message.get_field(&field);
    let rows = value.as_list().into_iter().flatten().filter_map(Value::as_message);
    let (mut text, mut count) = (String::new(), 0);
    for row in rows {
        text += &csv::line(fields.iter().map(|field| cell(&row.get_field(field)).into()));
        count += 1;
    }
    (text, count)
}

/// Numbers are never marked as text, because they cannot contain a formula.
fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => csv::text(text).into_owned(),
        Value::List(all) => {
            let texts = all.iter().map(|value| match value {
                Value::String(text) => text.clone(),
                other => cell(other),
            });
            let joined = texts.collect::<Vec<_>>().join("; ");
            csv::text(&joined).into_owned()
        }
        Value::Bool(yes) => yes.to_string(),
        Value::I32(number) | Value::EnumNumber(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => number.to_string(),
        Value::F64(number) => number.to_string(),
        Value::Bytes(_) | Value::Message(_) | Value::Map(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::api::v1::{AuditRecordsResponse, ReadableAuditRecord};

    use super::*;

    #[test]
    fn cells_are_text_for_spreadsheets() {
        let record = |actor: &str, reason: &str| ReadableAuditRecord {
            actor: actor.into(),
            reason: reason.into(),
            revision: -1,
            keys: vec!["=a".into(), "b".into()],
            ..ReadableAuditRecord::default()
        };
        let response = AuditRecordsResponse {
            records: vec![
                record("=1+1", "a \"b\", c"),
                record("user:ann", "\t@x"),
                record("-2", "\r\n=3"),
                record("x;=4", ""),
            ],
            ..AuditRecordsResponse::default()
        };
        let of =
            meridian_proto::descriptors().get_message_by_name("meridian.v1.AuditRecordsResponse");
        let message =
            of.and_then(|of| DynamicMessage::decode(of, response.encode_to_vec().as_slice()).ok());
        let (text, count) = message.as_ref().map(lines).unwrap_or_default();
        assert_eq!(count, 4);
        for expected in [
            ",'=1+1,",
            ",\"a \"\"b\"\", c\",",
            ",user:ann,",
            ",\"\t'@x\",",
            ",\"x;'=4\",",
            ",'-2,",
            ",\"\r\n'=3\",",
            ",\"'=a; b\",",
            ",-1,",
        ] {
            assert!(text.contains(expected), "{expected:?} in {text:?}");
        }
    }
}
