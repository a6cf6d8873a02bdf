//! Values of a file that are imported, but that a service may get in another way than from Spring's server.

use meridian_domain::config::format::yaml;

use super::super::Remark;
use crate::config::profiles::Part;

/// Properties that make Spring's server read more files.
const FOLLOWED: [&str; 3] =
    ["spring.config.import", "spring.profiles.include", "spring.profiles.group"];

/// The differences in a document. `source` is its name for people.
pub(super) fn of_document(source: &str, format: &str, part: &Part) -> Vec<Remark> {
    let mut found = vec![];
    let mut add = |line: usize, reason: &str, properties: Vec<String>| {
        let remark = Remark::new(format!("{source}, line {}", part.first_line + line), reason);
        found.push(Remark { properties, ..remark });
    };
    if format == "properties" {
        for (index, line) in part.text.lines().enumerate() {
            if let Some(reason) = in_line(line.trim_start()) {
                let name = line.trim_start().split(['=', ':', ' ', '[']).next();
                add(index, reason, name.map(str::to_owned).into_iter().collect());
            }
        }
    } else {
        for (line, name) in typed_names(&part.text) {
            let suffix = format!(".{name}");
            let names = part.entries.iter().map(|entry| entry.name.as_str());
            let parents = names.filter_map(|name| Some(name.split_once(&suffix)?.0.to_owned()));
            let reason = format!(
                "Spring reads the name {name} as a boolean or a number, and renames it; here it stays as written"
            );
            add(line.saturating_sub(1), &reason, parents.collect());
        }
    }
    for entry in &part.entries {
        if FOLLOWED.iter().any(|name| entry.name.starts_with(name)) {
            let reason = "Spring's server adds the files that this names, and Meridian does not; make the service or its \
                environment include them";
            found.push(Remark::new(format!("{source}: {}", entry.name), reason));
        }
    }
    found
}

/// Why Spring reads a line of properties in another way.
fn in_line(line: &str) -> Option<&'static str> {
    if line.starts_with(['#', '!']) {
        None
    } else if !line.is_ascii() {
        Some(
            "Spring reads properties as ISO-8859-1, and garbles the letters of UTF-8; here they are kept",
        )
    } else if line.contains("[]") && line.contains("\\,") {
        Some(
            "an escaped comma is a part of an element in Spring, and separates elements here; write the list with indexes",
        )
    } else {
        None
    }
}

/// The names without quotes that YAML 1.1 turns into other names, with their lines. Spring finds `[404]` also as `404`.
fn typed_names(text: &str) -> Vec<(usize, String)> {
    let lines: Vec<&str> = text.lines().collect();
    let mut found = yaml::ambiguous_scalars(text.as_bytes());
    found.retain(|(line, scalar)| {
        let is_name = lines
            .get(line.saturating_sub(1))
            .is_some_and(|line| line.contains(&format!("{scalar}:")));
        let is_kept = scalar.parse::<i64>().is_ok_and(|number| number.to_string() == *scalar);
        // Spring Boot reads dates as text.
        let is_date = scalar.matches('-').count() > 1;
        is_name && !is_kept && !is_date && !["true", "false"].contains(&scalar.as_str())
    });
    found
}
