//! Errors in schemas: what is wrong, where, and how to fix it.

use meridian_core::rejection::Basis;

/// The reason why a schema is rejected. The texts contain only parts of the schema itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Invalid {
    /// Not JSON, or a duplicate field name in an object.
    #[error("the schema is not JSON: {why}")]
    Malformed {
        /// The error with line and column.
        why: String,
    },
    /// A limit of [`meridian_core::limits`] is exceeded.
    #[error("the schema has {found} {what}, the limit is {limit}; split it")]
    TooLarge {
        /// What is limited.
        what: &'static str,
        /// The actual number.
        found: u64,
        limit: u64,
    },
    /// `$schema` names an unknown dialect.
    #[error(
        "`$schema` is {found:?}; use https://json-schema.org/draft/2020-12/schema, or draft-04, 06, 07 or 2019-09, which are converted"
    )]
    Dialect {
        /// The value of `$schema`.
        found: String,
    },
    /// A reference that points neither into the schema nor to a schema of the tenant or the catalogue.
    #[error(
        "{path}: {reference:?} is neither in this schema nor a schema of this tenant or the catalogue; \
         nothing is ever fetched: store that schema first"
    )]
    Reference {
        /// The path in the schema.
        path: String,
        reference: String,
    },
    /// References that lead back to the same schema for the same value, so checking would never end.
    #[error(
        "{path}: the references lead back here for the same value, so checking would never end"
    )]
    Loop {
        /// The path in the schema where the loop was found.
        path: String,
    },
    /// One value would be checked against too many subschemas.
    #[error(
        "{path}: a value here would be checked against more than {limit} subschemas; use fewer \
         alternatives that refer to alternatives"
    )]
    TooComplex {
        /// The path in the schema.
        path: String,
        limit: u64,
    },
    /// A pattern that is invalid, too large, or too costly to match.
    #[error("{path}: the pattern {pattern:?} is invalid: {why}")]
    Pattern {
        /// The path in the schema.
        path: String,
        pattern: String,
        why: String,
    },
    /// A keyword with an invalid value.
    #[error("{path}: {why}")]
    Keyword {
        /// The path in the schema.
        path: String,
        why: String,
    },
    /// An invalid rule.
    #[error("{path}: the rule `{rule}` is invalid: {why}")]
    Rule {
        /// The path in the schema.
        path: String,
        rule: String,
        /// The error, with a column if it is known.
        why: String,
    },
    /// A default that violates its own schema.
    #[error("{path}: the default violates its own schema: {why}")]
    Default {
        /// The path in the schema.
        path: String,
        why: String,
    },
}

impl Invalid {
    /// The stable error code, the same in all protocols.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Malformed { .. } => "SCHEMA_MALFORMED",
            Self::TooLarge { .. } => "SCHEMA_TOO_LARGE",
            Self::Dialect { .. } => "SCHEMA_DIALECT",
            Self::Reference { .. } => "SCHEMA_REFERENCE",
            Self::Loop { .. } => "SCHEMA_LOOP",
            Self::TooComplex { .. } => "SCHEMA_TOO_COMPLEX",
            Self::Pattern { .. } => "SCHEMA_PATTERN",
            Self::Keyword { .. } => "SCHEMA_KEYWORD",
            Self::Rule { .. } => "SCHEMA_RULE",
            Self::Default { .. } => "SCHEMA_DEFAULT",
        }
    }

    /// The path of the invalid part in the schema, if the error is about one.
    pub fn path(&self) -> Option<&str> {
        match self {
            Self::Malformed { .. } | Self::TooLarge { .. } | Self::Dialect { .. } => None,
            Self::Reference { path, .. }
            | Self::Loop { path }
            | Self::TooComplex { path, .. }
            | Self::Pattern { path, .. }
            | Self::Keyword { path, .. }
            | Self::Rule { path, .. }
            | Self::Default { path, .. } => Some(path),
        }
    }

    /// What the rejection depends on. Errors that involve other schemas depend on the state.
    pub fn basis(&self) -> Basis {
        match self {
            Self::Malformed { .. }
            | Self::Dialect { .. }
            | Self::Pattern { .. }
            | Self::Keyword { .. }
            | Self::Rule { .. } => Basis::Request,
            Self::TooLarge { .. }
            | Self::Reference { .. }
            | Self::Loop { .. }
            | Self::TooComplex { .. }
            | Self::Default { .. } => Basis::State,
        }
    }
}
