//! The documents `predictive-scaling`: which load is forecast, and what follows from it.

use std::fmt;
use std::str::FromStr;

use chrono_tz::Tz;
use meridian_access::request::Required;
use meridian_configuration::layer::{Layer, Place, Target};
use meridian_configuration::name::{Application, Document, Environment};
use meridian_configuration::paths::{effective_path, path};
use meridian_configuration::pointer::Pointer;
use meridian_configuration::reader::{ReadSet, RowReader};
use meridian_configuration::resolve::Resolver;
use meridian_configuration::scoped::{self, Scope, ScopedDocument};
use meridian_configuration::validation::purpose::Purpose;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use serde::Deserialize;

use crate::rejection::ForecastRejection;

/// The maximum number of forecasts of a tenant.
pub const FORECASTS_MAX: usize = 200;

/// The name of a forecast: `checkout`, or `checkout@prod` in an environment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ForecastName {
    pub application: Application,
    pub environment: Option<Environment>,
}

impl ForecastName {
    fn scope(&self) -> Scope<'_> {
        (&self.application, self.environment.as_ref())
    }

    /// Whether the caller may see the document with the forecast.
    pub fn is_visible(&self, visibility: Visibility<'_>) -> bool {
        scoped::is_visible(Purpose::PredictiveScaling, self.scope(), visibility)
    }

    /// The permission to see the forecast.
    pub(crate) fn permission(&self) -> Required {
        scoped::required_to_read(Purpose::PredictiveScaling, self.scope())
    }

    /// The permission to end a grant whose forecast was removed.
    pub(crate) fn permission_to_end(&self) -> Required {
        let document = Document::new(Purpose::PredictiveScaling.schema())?;
        let target = Target { environment: self.environment.clone(), ..Target::default() };
        let on = effective_path(&self.application, &document, &target);
        Ok(Requirements::from_iter([path(Verb::Write, on)]))
    }

    /// The layer in which the cluster writes a value.
    pub(crate) fn layer(&self, document: &Document) -> Layer {
        let place = self.environment.clone().map_or(Place::Defaults, Place::Environment);
        Layer { application: Some(self.application.clone()), document: document.clone(), place }
    }
}

impl fmt::Display for ForecastName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.application)?;
        match &self.environment {
            Some(environment) => write!(f, "@{environment}"),
            None => Ok(()),
        }
    }
}

impl FromStr for ForecastName {
    type Err = Rejection;

    fn from_str(text: &str) -> Result<Self, Rejection> {
        let (application, environment) = match text.split_once('@') {
            Some((application, environment)) => (application, Some(Environment::new(environment)?)),
            None => (text, None),
        };
        Ok(Self { application: Application::new(application)?, environment })
    }
}

/// What happens if the metric cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fallback {
    pub failures: u32,
    pub replicas: i64,
}

/// A forecast with what follows from it.
#[derive(Clone, Debug, PartialEq)]
pub struct Scaling {
    pub name: ForecastName,
    /// The load, in PromQL.
    pub query: Box<str>,
    pub endpoint: Box<str>,
    /// The load of one replica.
    pub load: f64,
    pub confidence: f64,
    /// How long before the load the capacity must be there, in milliseconds.
    pub lead_ms: u64,
    pub history_days: u64,
    pub min: i64,
    pub max: i64,
    pub fallback: Option<Fallback>,
    /// Whether changes follow; otherwise the forecast is only shown.
    pub scales: bool,
    /// The value that follows.
    pub document: Document,
    pub path: Pointer,
    pub zone: Tz,
}

/// The forecasts of a tenant. They can be used again as long as the documents are the same.
#[derive(Clone, Debug)]
pub struct KnownForecasts {
    pub forecasts: Vec<Scaling>,
    /// For people.
    pub problems: Vec<String>,
    read_set: ReadSet,
}

impl KnownForecasts {
    pub fn read(view: &dyn View) -> Result<Self, Rejection> {
        Self::read_documents(view, false)
    }

    /// Also reports fields that have no effect.
    pub fn read_for_people(view: &dyn View) -> Result<Self, Rejection> {
        Self::read_documents(view, true)
    }

    fn read_documents(view: &dyn View, for_people: bool) -> Result<Self, Rejection> {
        let reader = RowReader::of(view);
        let (mut forecasts, mut problems) = (vec![], vec![]);
        for document in scoped::read_all(&reader, Purpose::PredictiveScaling)? {
            let name = document.describe(Purpose::PredictiveScaling);
            let mut faults = vec![];
            if for_people {
                faults = document.unknown_fields(Purpose::PredictiveScaling)?;
            }
            match parse(&document, &mut faults) {
                Ok(scaling) if forecasts.len() < FORECASTS_MAX => forecasts.push(scaling),
                Ok(_) => faults.push(format!("a tenant has at most {FORECASTS_MAX} forecasts")),
                Err(fault) => faults.push(fault),
            }
            problems.extend(faults.into_iter().map(|fault| format!("{name}: {fault}")));
        }
        Ok(Self { forecasts, problems, read_set: reader.read_set() })
    }

    /// Whether the documents are the same on another view.
    pub fn is_valid_for(&self, view: &dyn View) -> Result<bool, Rejection> {
        self.read_set.matches(view)
    }

    pub fn find(&self, name: &ForecastName) -> Result<&Scaling, ForecastRejection> {
        let found = self.forecasts.iter().find(|scaling| scaling.name == *name);
        found.ok_or_else(|| ForecastRejection::NotFound { name: name.to_string() })
    }
}

/// One forecast, without reading the documents of all applications.
pub(crate) fn read_one(
    reader: &RowReader<'_>,
    ForecastName { application, environment }: &ForecastName,
) -> Result<Option<Scaling>, Rejection> {
    let (resolver, purpose) = (Resolver::new(reader), Purpose::PredictiveScaling);
    let document = scoped::read_one(&resolver, application, environment.clone(), purpose)?;
    Ok(document.and_then(|document| parse(&document, &mut vec![]).ok()))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ScalingDocument {
    mode: Option<Box<str>>,
    scheduling_buffer_time: Option<u64>,
    history_days: Option<u64>,
    max_capacity_breach_behavior: Option<Box<str>>,
    confidence: Option<f64>,
    metric_specifications: Vec<MetricDocument>,
    limits: LimitsDocument,
    #[serde(default)]
    target: TargetDocument,
    time_zone: Option<Box<str>>,
    endpoint: Option<Box<str>>,
    fallback: Option<FallbackDocument>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MetricDocument {
    query: Option<Box<str>>,
    target_value: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LimitsDocument {
    min_replicas: Option<i64>,
    max_replicas: i64,
}

#[derive(Default, Deserialize)]
struct TargetDocument {
    document: Option<Box<str>>,
    path: Option<Box<str>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FallbackDocument {
    failure_threshold: Option<u32>,
    replicas: i64,
}

/// Fields have the defaults of the catalogue's schema. `notes` gets the fields without an effect.
fn parse(document: &ScopedDocument, notes: &mut Vec<String>) -> Result<Scaling, String> {
    let content = document.content.clone()?;
    let found: ScalingDocument =
        serde_json::from_value(content).map_err(|error| error.to_string())?;
    let mut metrics = found.metric_specifications.into_iter().filter_map(|metric| {
        let query = metric.query?;
        Some((query, metric.target_value))
    });
    let (query, load) = metrics.next().ok_or("a metric needs the type Custom and a query")?;
    if metrics.next().is_some() {
        notes.push("only the first metric with a query is used".into());
    }
    if found.max_capacity_breach_behavior.as_deref() == Some("IncreaseMaxCapacity") {
        notes.push("limits.maxReplicas also holds with IncreaseMaxCapacity".into());
    }
    let (min, max) = (found.limits.min_replicas.unwrap_or(2), found.limits.max_replicas);
    let confidence = found.confidence.unwrap_or(0.9);
    let is_load = load > 0.0 && load.is_finite();
    if !is_load || !(0.5..1.0).contains(&confidence) {
        return Err("targetValue must be positive, and confidence from 0.5 to less than 1".into());
    }
    if min < 0 || min > max {
        return Err("minReplicas must be at most maxReplicas".into());
    }
    let zone = found.time_zone.as_deref().unwrap_or("UTC");
    let zone =
        zone.parse().map_err(|_| format!("{zone:?} is not a time zone such as Europe/Berlin"))?;
    let path = found.target.path.as_deref().unwrap_or("/minReplicas");
    let target = found.target.document.as_deref().unwrap_or("compute-scaling");
    Ok(Scaling {
        name: ForecastName {
            application: document.application.clone(),
            environment: document.environment.clone(),
        },
        query,
        endpoint: found.endpoint.unwrap_or_else(|| "prometheus".into()),
        load,
        confidence,
        lead_ms: found.scheduling_buffer_time.unwrap_or(300).min(3_600) * 1_000,
        history_days: found.history_days.unwrap_or(14).clamp(2, 56),
        min,
        max,
        fallback: found.fallback.map(|fallback| Fallback {
            failures: fallback.failure_threshold.unwrap_or(3),
            replicas: fallback.replicas.clamp(min, max),
        }),
        scales: found.mode.as_deref() == Some("ForecastAndScale"),
        document: Document::new(target).map_err(|error| error.to_string())?,
        path: Pointer::parse(path).ok_or_else(|| format!("{path:?} is not a JSON pointer"))?,
        zone,
    })
}
