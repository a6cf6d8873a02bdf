//! An experiment as approvers and the history see it.

use meridian_access::reach::Setting;
use meridian_configuration::paths::layer_path;
use meridian_core::rejection::Rejection;

use crate::definition::{Definition, ExperimentName, Goal, Metric, MetricKind};
use crate::flag_rule::layer;
use crate::state::{Cause, Experiment, Phase};

/// A change of an experiment from the phase `before`. `permits`: it lets guardrails serve the control.
pub(super) fn of(
    name: &ExperimentName,
    before: Phase,
    experiment: &Experiment,
    permits: bool,
) -> Result<Setting, Rejection> {
    let definition = &experiment.definition;
    let Definition { flag, rule, control, .. } = definition;
    let state = match &experiment.decision {
        Some(variant) => format!("decided for {variant}"),
        None => experiment.phase.name().into(),
    };

    let mut after = vec![("state", state)];
    if experiment.phase == Phase::Running {
        after.push(("measures", format!("rule {rule} of flag {flag}, against {control}")));
        for (field, is_guardrail) in [("metrics", false), ("guardrails", true)] {
            let all = definition.metrics.iter().filter(|it| it.is_guardrail == is_guardrail);
            let texts: Vec<String> = all.map(text).collect();
            after.extend((!texts.is_empty()).then(|| (field, texts.join(", "))));
        }
    }
    if let Some(Cause::Guardrail { metric, variant }) = &experiment.cause {
        after.push(("stopped_because", format!("{variant} has violated the guardrail {metric}")));
    }
    if permits {
        let what = format!(
            "may serve {control} to all users of the rule, without further approval and also \
             during a freeze"
        );
        after.push(("each_guardrail", what));
    }

    Ok(Setting {
        what: format!("experiment {name}"),
        path: layer_path(&layer(&name.application, definition)?),
        before: if experiment.phase == Phase::Running {
            vec![]
        } else {
            vec![("state", before.name().into())]
        },
        after,
    })
}

/// A metric as on the command line.
fn text(Metric { name, event, kind, goal, .. }: &Metric) -> String {
    let what = match kind {
        MetricKind::Conversion if name == event => name.to_string(),
        MetricKind::Conversion => format!("{name}={event}"),
        MetricKind::Sum => format!("{name}=sum({event})"),
        MetricKind::Ratio { denominator } => format!("{name}=ratio({event}, {denominator})"),
        MetricKind::Quantile { thousandths } => {
            format!("{name}=quantile({event}, {})", f64::from(*thousandths) / 1_000.0)
        }
    };
    if *goal == Goal::Decrease { what + ":decrease" } else { what }
}
