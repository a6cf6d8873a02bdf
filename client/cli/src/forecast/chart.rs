//! A chart of a metric and its forecast, made of characters.
//!
//! ```text
//!   █ measured   · expected   ˙ upper forecast
//! ```

use meridian_client::forecast::ForecastPoint;

use crate::terminal::time::rfc3339;

const HEIGHT: usize = 12;
/// The chart fits into a terminal of 80 characters with its labels.
const WIDTH: usize = 68;

/// A column of the chart: the means of some points.
#[derive(Clone, Copy, Default)]
struct Column {
    measured: Option<f64>,
    expected: Option<f64>,
    upper: Option<f64>,
}

fn mean(points: &[ForecastPoint], value: impl Fn(&ForecastPoint) -> Option<f64>) -> Option<f64> {
    let values: Vec<f64> = points.iter().filter_map(value).collect();
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

/// A number with three digits and a unit.
fn label(value: f64) -> String {
    for (unit, size) in [("G", 1e9), ("M", 1e6), ("k", 1e3)] {
        if value >= size {
            return format!("{:.*}{unit}", usize::from(value < 10.0 * size), value / size);
        }
    }
    format!("{:.*}", usize::from(value < 10.0), value)
}

/// The lines of the chart; none if there are no points.
pub(super) fn lines(points: &[ForecastPoint]) -> Vec<String> {
    let size = points.len().div_ceil(WIDTH).max(1);
    let columns = points.chunks(size).map(|points| Column {
        measured: mean(points, |point| point.measured),
        expected: mean(points, |point| point.expected),
        upper: mean(points, |point| point.upper),
    });
    let columns: Vec<Column> = columns.collect();
    let values = columns.iter().flat_map(|column| [column.measured, column.expected, column.upper]);
    let highest = values.flatten().fold(0.0, f64::max);
    let (Some(first), Some(last)) = (points.first(), points.last()) else {
        return vec![];
    };
    if highest <= 0.0 {
        return vec!["The metric has no values.".into()];
    }
    let row_of = |value: f64| (value / highest * HEIGHT as f64).ceil().max(1.0) as usize;
    let mut lines = vec![];
    for row in (1..=HEIGHT).rev() {
        let cells = columns.iter().map(|column| {
            let is_at = |value: Option<f64>| value.is_some_and(|value| row_of(value) == row);
            if column.measured.is_some_and(|value| row_of(value) >= row) {
                '█'
            } else if is_at(column.expected) {
                '·'
            } else if is_at(column.upper) {
                '˙'
            } else {
                ' '
            }
        });
        let value = highest * row as f64 / HEIGHT as f64;
        let label = if row % 3 == 0 { label(value) } else { String::new() };
        let cells: String = cells.collect();
        lines.push(format!("{label:>6} │{}", cells.trim_end()));
    }
    let date = |point: &ForecastPoint| {
        let text = rfc3339(point.start);
        text.get(..16).unwrap_or_default().replace('T', " ")
    };
    lines.push(format!("{:>6} └{}", "0", "─".repeat(columns.len())));
    let space = columns.len().saturating_sub(32);
    lines.push(format!("        {}{:space$}{}", date(first), "", date(last)));
    lines.push("        █ measured   · expected   ˙ upper forecast".into());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short() {
        let found = [0.25, 7.0, 42.0, 1_500.0, 15_000.0, 2e6].map(label);
        assert_eq!(found, ["0.2", "7.0", "42", "1.5k", "15k", "2.0M"]);
    }

    #[test]
    fn without_points_there_is_no_chart() {
        assert!(lines(&[]).is_empty());
    }
}
