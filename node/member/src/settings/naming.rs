//! Which part of a client certificate contains the name of the caller.

/// The name in the certificate of `meridian init finish`. It counts with every [`NameSource`], so
/// that the setup does not depend on how other clients are identified.
pub const SETUP_ID: &str = "spiffe://meridian/init";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NameSource {
    /// The SPIFFE id.
    #[default]
    Spiffe,
    /// The DNS name.
    Dns,
    CommonName,
}

impl NameSource {
    /// Parses the value of the setting.
    pub fn parse(word: &str) -> Option<Self> {
        match word {
            "spiffe" => Some(Self::Spiffe),
            "dns" => Some(Self::Dns),
            "cn" => Some(Self::CommonName),
            _ => None,
        }
    }
}
