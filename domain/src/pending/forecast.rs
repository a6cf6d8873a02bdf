//! Forecasts as pending work: those that may change a value, and those that need a person.

use meridian_access::request::{Call, Read as _};
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::name::ChangeId;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_forecast::ForecastName;
use meridian_forecast::request::{FindProblems, Problems};
use meridian_forecast::steering::{self, Steering, steered};

use super::{Alert, Kind, Piece, Scope, Trouble};

pub const BLOCKED: Alert = Alert::new("ForecastBlocked", b"forecasts.......", 0);
pub const DISABLED: Alert = Alert::new("ForecastDisabled", b"forecasts.......", 0);

pub static KIND: Kind = Kind {
    name: "forecast",
    alerts: &[BLOCKED, DISABLED],
    label: None,
    pieces,
    title: "the forecast",
    is_listed: |visibility, name, _| {
        name.parse::<ForecastName>().is_ok_and(|name| name.is_visible(visibility))
    },
    secret_verb: Verb::ReadMeta,
    makes: |_, change| change.is_of_forecast(),
    effect: Some(|objects| {
        format!(
            "steers {objects}; it pauses for two hours after a person's write, and continues from \
             that value"
        )
    }),
    without_owner: |Piece { command, .. }| {
        format!("is blocked until somebody else runs `meridian forecast grant`; see `{command}`")
    },
    // It follows present measurements, so nothing accumulates.
    overdue: None,
    restate: Some(suspend),
};

const WHY_DISABLED: &str = "The value a week earlier was a better forecast on each of the last seven \
    days, and is used instead. The pattern of the load has probably changed; `meridian forecast \
    show` plots it.";

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    if !scope.is_stuck() {
        let all = steered(call.view, |layer| scope.includes(layer))?;
        let each = all.into_iter().map(|Steering { name, layer, path, author }| Piece {
            owner: Some(author),
            ..piece(&name, Touched::path(layer, path))
        });
        return Ok(each.collect());
    }

    // A forecast that is only shown can disable itself, too.
    let Problems { disabled, blocked } = FindProblems.answer(call)?;
    let stuck = |name: &ForecastName, alert, what: &str, why: &str| Piece {
        trouble: Some(Trouble::new(alert, format!("The forecast {name} {what}"), why)),
        ..piece(name, Touched::default())
    };
    let disabled = disabled.iter().filter(|name| blocked.iter().all(|(other, _)| other != *name));
    let disabled = disabled.map(|name| stuck(name, DISABLED, "has disabled itself", WHY_DISABLED));
    let each = blocked.iter();
    let each = each.map(|(name, why)| stuck(name, BLOCKED, "cannot write its value", why));
    Ok(each.chain(disabled).collect())
}

fn piece(name: &ForecastName, touched: Touched) -> Piece {
    let ForecastName { application, environment } = name;
    let place = environment.as_ref().map(|it| format!(" --env {it}")).unwrap_or_default();
    let command = format!("meridian forecast show {application}{place}");
    Piece {
        application: Some(application.clone()),
        environment: environment.clone(),
        ..Piece::new(&KIND, name, touched, command)
    }
}

/// Suspends the forecasts that steer one of the restated values.
fn suspend(call: Call<'_>, _: &ChangeId, restated: &Touched) -> Result<Vec<Txn>, Rejection> {
    if restated.is_empty() {
        return Ok(vec![]);
    }

    let mut all = pieces(call.by_system(), Scope::Near(restated))?;
    all.retain(|piece| {
        piece.touched.values.iter().any(|steered| {
            let mut own = restated.values.iter();
            own.any(|own| own.layer == steered.layer && own.path.is_prefix_of(&steered.path))
        })
    });
    all.iter().map(|piece| steering::suspend(call, &piece.name.parse()?)).collect()
}
