//! Key figures as a table.

use meridian_client::service_level::KeyFigure;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::Out;

const HEADER: [&str; 6] = ["KEY FIGURE", "VALUE", "TARGET", "UNIT", "STATE", "OWNER"];

/// The name: `checkout/conversion@prod`, or only the key for figures of the store.
fn name(figure: &KeyFigure) -> String {
    let application = match figure.application.as_str() {
        "" => String::new(),
        name => format!("{name}/"),
    };
    let environment = match figure.environment.as_str() {
        "" => String::new(),
        name => format!("@{name}"),
    };
    format!("{application}{}{environment}", figure.key)
}

/// A value with at most two digits after the point.
fn number(value: f64) -> String {
    let text = format!("{value:.2}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn to_json(figure: &KeyFigure) -> Value {
    json!({
        "name": name(figure),
        "title": figure.title,
        "owner": figure.owner,
        "unit": figure.unit,
        "value": figure.value,
        "target": figure.target,
        "state": figure.state,
        "problem": figure.problem,
    })
}

pub(super) fn show(
    out: &mut Out,
    figures: &[KeyFigure],
    problems: &[String],
) -> Result<(), Failure> {
    let json = {
        let figures: Vec<Value> = figures.iter().map(to_json).collect();
        json!({"key_figures": figures, "problems": problems})
    };
    out.show(&json, |out| {
        if out.is_simple() {
            for figure in figures {
                let value = figure.value.map(number).unwrap_or_default();
                out.line(format!("{}, {value}", name(figure)))?;
            }
            return Ok(());
        }
        let rows = figures.iter().map(|figure| {
            vec![
                name(figure),
                figure.value.map_or_else(|| "none".into(), number),
                figure.target.map(number).unwrap_or_default(),
                figure.unit.clone(),
                figure.state.clone(),
                figure.owner.clone(),
            ]
        });
        out.table(&HEADER, rows.collect())?;
        for figure in figures.iter().filter(|figure| !figure.problem.is_empty()) {
            out.line(format!("{}: {}", name(figure), figure.problem))?;
        }
        Ok(())
    })?;
    for problem in problems {
        let problem = out.colour(problem, false);
        out.note(problem)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn a_figure_without_a_value_says_why() {
        let mut figure = KeyFigure::default();
        (figure.key, figure.application) = ("conversion".into(), "shop".into());
        (figure.target, figure.problem) = (Some(3.2), "the document has no query for it".into());
        let text = printed(OutputFormat::Table, |out| show(out, &[figure], &[]));
        assert!(text.contains("shop/conversion: the document has no query"), "{text}");
        assert_eq!([number(3.0), number(0.256)], ["3", "0.26"]);
    }
}
