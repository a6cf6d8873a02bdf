//! Conversions between `meridian.v1.SegmentService` and the domain.

use meridian_domain::config::layer::Layer;
use meridian_domain::config::query::When;
use meridian_domain::flags::hashed_keys::{Salt, Sum};
use meridian_domain::flags::{DOCUMENT, StoredKeys};
use meridian_domain::rejection::Rejection;
use meridian_domain::segment::{ReadKeys, SegmentRejection};
pub use meridian_proto::api::SEGMENT_CHUNKS_MAX as CHUNKS_MAX;
use meridian_proto::api::{change, config, v1};

/// A request to store a set of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditKeys {
    pub layer: Layer,
    pub base: Option<StoredKeys>,
    pub obsolete: Option<StoredKeys>,
    /// The salt of a new set.
    pub salt: Option<Salt>,
    /// The expected number of keys of a new set.
    pub expected: usize,
    pub add: KeyBatch,
    pub remove: KeyBatch,
}

/// Keys, and the hashes of other ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyBatch {
    pub keys: Vec<String>,
    pub hashes: Vec<u64>,
}

fn invalid(what: impl Into<String>) -> Rejection {
    SegmentRejection::Invalid { what: what.into() }.into()
}

fn layer(layer: Option<&v1::ConfigLayer>) -> Result<Layer, Rejection> {
    let layer = change::layer(layer)?;
    if layer.document.as_str() == DOCUMENT {
        return Ok(layer);
    }
    Err(invalid(format!(
        "the document of the layer is {DOCUMENT:?}, and not {:?}",
        layer.document.as_str()
    )))
}

fn stored_keys(text: &str) -> Result<StoredKeys, Rejection> {
    text.parse().map_err(invalid)
}

fn optional_keys(text: &str) -> Result<Option<StoredKeys>, Rejection> {
    if text.is_empty() {
        return Ok(None);
    }
    stored_keys(text).map(Some)
}

fn batch(keys: Vec<String>, hashes: &[u8]) -> Result<KeyBatch, Rejection> {
    let (hashes, rest) = hashes.as_chunks();
    if !rest.is_empty() {
        return Err(invalid("each hash has 8 bytes"));
    }
    let hashes = hashes.iter().map(|hash| u64::from_be_bytes(*hash));
    Ok(KeyBatch { keys, hashes: hashes.collect() })
}

/// Converts a request to store a set of keys.
pub fn edit(request: v1::EditSegmentKeysRequest) -> Result<EditKeys, Rejection> {
    let salt = match &*request.salt {
        [] => None,
        salt => Some(salt.try_into().map_err(|_| invalid("the salt has 16 bytes"))?),
    };
    Ok(EditKeys {
        layer: layer(request.layer.as_ref())?,
        base: optional_keys(&request.base)?,
        obsolete: optional_keys(&request.obsolete)?,
        salt,
        expected: request.expected as usize,
        add: batch(request.add, &request.add_hashes)?,
        remove: batch(request.remove, &request.remove_hashes)?,
    })
}

/// Converts a request to search keys.
pub fn check(request: &v1::CheckSegmentKeysRequest) -> Result<ReadKeys, Rejection> {
    Ok(ReadKeys {
        layer: layer(request.layer.as_ref())?,
        keys: stored_keys(&request.keys)?,
        when: config::when(request.when.as_ref())?,
    })
}

/// Converts a request to read the chunks with some sums; none means the head.
pub fn read(request: &v1::ReadSegmentKeysRequest) -> Result<(ReadKeys, Vec<Sum>), Rejection> {
    if request.chunks.len() > CHUNKS_MAX {
        return Err(invalid(format!("a response has at most {CHUNKS_MAX} chunks")));
    }
    let sums = request.chunks.iter().map(|sum| Sum::try_from(&**sum));
    let sums: Result<Vec<Sum>, _> = sums.collect();
    let keys = ReadKeys {
        layer: layer(request.layer.as_ref())?,
        keys: stored_keys(&request.keys)?,
        when: When::Now,
    };
    Ok((keys, sums.map_err(|_| invalid("each sum has 32 bytes"))?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn invalid_requests_say_what_is_wrong() {
        let valid = v1::EditSegmentKeysRequest {
            layer: Some(v1::ConfigLayer {
                application: "shop".into(),
                document: DOCUMENT.into(),
                place: String::new(),
            }),
            add_hashes: vec![0, 0, 0, 0, 0, 0, 1, 2].into(),
            ..v1::EditSegmentKeysRequest::default()
        };
        assert_eq!(edit(valid.clone()).unwrap().add.hashes, [258]);
        let mut other = valid.clone();
        other.layer.as_mut().unwrap().document = "limits".into();
        let cases = [
            (other, "not \"limits\""),
            (v1::EditSegmentKeysRequest { salt: vec![1].into(), ..valid.clone() }, "16 bytes"),
            (
                v1::EditSegmentKeysRequest { remove_hashes: vec![1; 9].into(), ..valid.clone() },
                "8 bytes",
            ),
            (
                v1::EditSegmentKeysRequest { base: "1".into(), ..valid },
                "stored keys are written as",
            ),
        ];
        for (request, expected) in cases {
            let rejection = edit(request).unwrap_err().to_string();
            assert!(rejection.contains(expected), "{rejection}");
        }
    }

    #[test]
    fn a_response_has_a_limited_number_of_chunks() {
        let of = |chunks: Vec<Vec<u8>>| v1::ReadSegmentKeysRequest {
            layer: Some(v1::ConfigLayer {
                application: "shop".into(),
                document: DOCUMENT.into(),
                place: String::new(),
            }),
            keys: format!("1 keys, sha256:{}", "ab".repeat(32)),
            chunks: chunks.into_iter().map(Into::into).collect(),
        };
        let (_, sums) = read(&of(vec![vec![7; 32]; CHUNKS_MAX])).unwrap();
        assert_eq!(sums, [[7; 32]; CHUNKS_MAX]);
        for wrong in [vec![vec![7; 32]; CHUNKS_MAX + 1], vec![vec![7; 31]]] {
            assert_eq!(read(&of(wrong)).unwrap_err().code(), "SEGMENT_INVALID");
        }
    }
}
