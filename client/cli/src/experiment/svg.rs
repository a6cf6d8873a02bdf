//! The results of an experiment as a picture: the interval of each difference, relative to the control.

use std::fmt::Write as _;

use meridian_client::experiment::{Experiment, ExperimentComparison, ExperimentReport};

const WIDTH: f64 = 760.0;
/// The part for the names.
const LEFT: f64 = 260.0;
const MARGIN: f64 = 24.0;
const TOP: f64 = 64.0;
const ROW: f64 = 32.0;

/// A difference in relation to the value of the control.
struct Bar<'r> {
    label: String,
    found: &'r ExperimentComparison,
    base: f64,
}

impl Bar<'_> {
    fn relative(&self, value: f64) -> f64 {
        value / self.base.abs()
    }
}

pub(super) fn draw(experiment: &Experiment, report: &ExperimentReport) -> String {
    let bars = bars(experiment, report);
    let bounds = bars.iter().flat_map(|bar| {
        let values = [bar.found.lower, bar.found.upper, Some(bar.found.effect)];
        values.map(|value| value.map_or(0.0, |value| bar.relative(value).abs()))
    });
    // Wide intervals of small experiments would hide the others.
    let range = bounds.fold(0.01, f64::max).min(2.0);
    let middle = f64::midpoint(LEFT, WIDTH - MARGIN);
    let scale = (WIDTH - MARGIN - middle) / range;
    let x = |relative: f64| middle + relative.clamp(-range, range) * scale;
    let height = TOP + ROW * bars.len().max(1) as f64 + 40.0;

    let title = escape(&experiment.name);
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" \
         font-family=\"sans-serif\" font-size=\"13\">\n\
         <title>{title}</title>\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n\
         <text x=\"{MARGIN}\" y=\"28\" font-size=\"17\">{title}</text>\n\
         <text x=\"{MARGIN}\" y=\"48\" fill=\"#555\">{}</text>\n",
        escape(&subtitle(experiment, report))
    );
    for share in [-1.0, -0.5, 0.0, 0.5, 1.0] {
        let (at, colour) = (x(share * range), if share == 0.0 { "#333" } else { "#ddd" });
        let (bottom, label) = (height - 32.0, height - 14.0);
        let _ = writeln!(
            text,
            "<line x1=\"{at:.1}\" y1=\"{TOP}\" x2=\"{at:.1}\" y2=\"{bottom}\" stroke=\"{colour}\"/>\
             <text x=\"{at:.1}\" y=\"{label}\" text-anchor=\"middle\" fill=\"#555\">{:+.1} %</text>",
            share * range * 100.0
        );
    }
    for (number, bar) in bars.iter().enumerate() {
        let y = TOP + ROW * (number as f64 + 0.5);
        let (found, colour) = (bar.found, colour(&bar.found.verdict));
        // An open interval reaches the edge.
        let lower = found.lower.map_or(-range, |lower| bar.relative(lower));
        let upper = found.upper.map_or(range, |upper| bar.relative(upper));
        let _ = writeln!(
            text,
            "<text x=\"{MARGIN}\" y=\"{:.1}\">{}</text>\
             <line x1=\"{:.1}\" y1=\"{y}\" x2=\"{:.1}\" y2=\"{y}\" stroke=\"{colour}\" stroke-width=\"4\"/>\
             <circle cx=\"{:.1}\" cy=\"{y}\" r=\"5\" fill=\"{colour}\"/>",
            y + 4.0,
            escape(&bar.label),
            x(lower),
            x(upper),
            x(bar.relative(found.effect)),
        );
    }
    text + "</svg>\n"
}

/// The comparisons whose control has a value.
fn bars<'r>(experiment: &Experiment, report: &'r ExperimentReport) -> Vec<Bar<'r>> {
    let control = experiment.definition.clone().unwrap_or_default().control;
    let metrics = report.metrics.iter().filter_map(|metric| {
        let base = metric.values.get(&control).copied();
        Some((metric, base.filter(|base| *base != 0.0)?))
    });
    let bars = metrics.flat_map(|(metric, base)| {
        metric.comparisons.iter().map(move |found| Bar {
            label: format!("{}: {}", metric.name, found.variant),
            found,
            base,
        })
    });
    bars.collect()
}

fn subtitle(experiment: &Experiment, report: &ExperimentReport) -> String {
    if report.mismatch {
        return "not comparable: `meridian experiment status` shows the reason".into();
    }
    let users: f64 = report.units.iter().map(|of| of.units).sum();
    let control = experiment.definition.clone().unwrap_or_default().control;
    format!("{}, {users} users, difference to {control}", experiment.phase)
}

fn colour(verdict: &str) -> &'static str {
    match verdict {
        "better" => "#1a7f37",
        "worse" => "#cf222e",
        _ => "#6e7781",
    }
}

/// Text in XML. Control characters are not allowed there.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            c if c.is_control() => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use meridian_client::experiment::{ExperimentDefinition, ExperimentMetricReport};

    use super::*;

    #[test]
    fn a_picture_has_a_bar_for_each_comparison_and_no_markup_of_users() {
        let experiment = Experiment {
            name: "checkout/test".into(),
            definition: Some(ExperimentDefinition {
                control: "off".into(),
                ..ExperimentDefinition::default()
            }),
            ..Experiment::default()
        };
        let comparison = ExperimentComparison {
            variant: "<script>".into(),
            effect: 0.02,
            lower: Some(0.01),
            verdict: "better".into(),
            ..ExperimentComparison::default()
        };
        let report = ExperimentReport {
            metrics: vec![ExperimentMetricReport {
                name: "buyers".into(),
                values: [("off".to_owned(), 0.1)].into(),
                comparisons: vec![comparison],
            }],
            ..ExperimentReport::default()
        };
        let picture = draw(&experiment, &report);
        assert_eq!(picture.matches("<circle").count(), 1);
        assert!(picture.contains("buyers: &lt;script&gt;") && !picture.contains("<script"));
        assert!(picture.starts_with("<svg") && picture.ends_with("</svg>\n"));
        assert!(picture.contains("+20.0 %"), "{picture}");
    }
}
