//! Where a member runs: its region and its zone.
//!
//! ```text
//! member add --region eu-west      the membership contains where the new member must run
//! server --region eu-west          the member sends where it runs, in the handshake of every connection
//! ```
//!
//! If they differ, the other members reject the member before it receives any data. So data cannot leave its regions
//! because a member was started in the wrong place. Members that were added without a region may run wherever the data
//! residency of all tenants allows, which is checked in the same way.

use std::fmt;

use meridian_record::peer::Hello;

/// A region and a zone within it. Empty names are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Location {
    pub region: String,
    pub zone: String,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.region.as_str(), self.zone.as_str()) {
            ("", "") => f.write_str("no region"),
            (region, "") => write!(f, "region {region:?}"),
            ("", zone) => write!(f, "zone {zone:?}"),
            (region, zone) => write!(f, "region {region:?}, zone {zone:?}"),
        }
    }
}

/// A member runs in another place than the one for which it was added.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was added for {required}, but runs in {actual}")]
pub struct LocationMismatch {
    pub required: Location,
    pub actual: Location,
}

impl Location {
    /// Adds this location to the first message of a connection.
    pub fn greet(&self, hello: Hello) -> Hello {
        Hello { region: self.region.clone(), zone: self.zone.clone(), ..hello }
    }

    /// Checks whether a member that was added for this location may run in another one. Only names that are set count.
    pub fn check(&self, actual: &Self) -> Result<(), LocationMismatch> {
        let fits = |required: &str, actual: &str| required.is_empty() || required == actual;
        if fits(&self.region, &actual.region) && fits(&self.zone, &actual.zone) {
            return Ok(());
        }
        Err(LocationMismatch { required: self.clone(), actual: actual.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(region: &str, zone: &str) -> Location {
        Location { region: region.into(), zone: zone.into() }
    }

    #[test]
    fn only_names_that_were_given_are_required() {
        let own_location = location("eu", "b");
        for required in
            [location("", ""), location("eu", ""), location("", "b"), own_location.clone()]
        {
            assert_eq!(required.check(&own_location), Ok(()), "{required}");
        }
        for required in [location("us", ""), location("eu", "a"), location("us", "b")] {
            assert!(required.check(&own_location).is_err(), "{required}");
        }
        let mismatch = location("eu", "").check(&Location::default());
        let text = mismatch.map_err(|mismatch| mismatch.to_string());
        let expected = "was added for region \"eu\", but runs in no region";
        assert_eq!(text, Err(expected.to_owned()));
    }
}
