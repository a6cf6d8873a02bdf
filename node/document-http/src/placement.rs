//! The region and labels for which a request wants its flags, or its properties for Spring.
//!
//! They are the parameters `region` and `labels`, as for documents. Most providers of OpenFeature
//! cannot add a query, so the headers `Meridian-Region` and `Meridian-Labels` mean the same.

use http::HeaderMap;
use meridian_domain::config::layer::Labels;
use meridian_domain::config::name::Region;
use meridian_domain::rejection::Rejection;
use percent_encoding::percent_decode_str;

/// The part of a target that the path of a request for flags lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Placement {
    pub region: Option<Region>,
    pub labels: Labels,
}

impl Placement {
    /// Reads a request. The query has precedence over the headers.
    pub fn read(query: Option<&str>, headers: &HeaderMap) -> Result<Self, Rejection> {
        let text = |parameter: &str, header: &str| {
            let mut pairs = query.unwrap_or_default().split('&');
            let value = pairs.find_map(|pair| pair.strip_prefix(parameter));
            let value = value.map(|value| percent_decode_str(value).decode_utf8_lossy());
            value.or_else(|| Some(String::from_utf8_lossy(headers.get(header)?.as_bytes())))
        };

        let region = text("region=", "meridian-region").filter(|name| !name.is_empty());
        Ok(Self {
            region: region.as_deref().map(Region::new).transpose()?,
            labels: Labels::parse(&text("labels=", "meridian-labels").unwrap_or_default())?,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.region.is_none() && self.labels.is_empty()
    }

    /// Adds the parameters to a path, which may have a query. Valid names need no encoding.
    pub fn append_to(&self, path: &mut String) {
        let region = self.region.as_ref().map(|name| format!("region={name}"));
        let labels = (!self.labels.is_empty()).then(|| format!("labels={}", self.labels));
        for parameter in region.into_iter().chain(labels) {
            path.push(if path.contains('?') { '&' } else { '?' });
            path.push_str(&parameter);
        }
    }
}
