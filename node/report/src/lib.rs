//! Reports for people, as Markdown, HTML and JSON.
//!
//! ```text
//!   timeline at a revision --facts--> JSON --template--> Markdown | HTML
//! ```
//!
//! A report contains only facts of its revision, and no time of its creation: the same revision gives the same bytes. Texts of
//! users are escaped, so that they stay texts in every format.

mod compliance;
pub mod csv;
mod facts;
mod markdown;
pub mod service_levels;
mod template;

pub use compliance::{
    ComplianceFormat, ErasureRecord, ReportSubject, compliance, gdpr, processing,
};
use meridian_domain::incident::timeline::Timeline;
pub use template::TemplateError;

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Markdown,
    Html,
    Json,
}

impl Format {
    /// Parses the name of a format; empty: Markdown.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "" | "markdown" => Some(Self::Markdown),
            "html" => Some(Self::Html),
            "json" => Some(Self::Json),
            _ => None,
        }
    }
}

/// Writes the report about an incident.
pub fn incident(timeline: &Timeline, format: Format) -> Result<String, TemplateError> {
    let facts = facts::incident(timeline);
    match format {
        Format::Markdown => template::render("incident.md", &facts),
        Format::Html => template::render("incident.html", &facts),
        Format::Json => Ok(format!("{facts:#}\n")),
    }
}

#[cfg(test)]
mod tests;
