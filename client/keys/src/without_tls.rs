//! Replaces the module for TLS: a client with an `https://` endpoint cannot be created.

use std::future::Ready;
use std::io;

use http::Uri;
use tonic::codegen::StdError;
use tonic::transport::{self, Endpoint};

use crate::error::Error;
use crate::options::Tls;

const MISSING: &str = "endpoints with https:// need the feature `tls` of meridian-client-keys";

/// Always fails, before anything else in this module is used.
pub(crate) fn trusted(_: Option<&Tls>) -> Result<Vec<u8>, Error> {
    Err(Error::misuse("connect", MISSING))
}

pub(crate) fn enable(endpoint: Endpoint, _: &Tls) -> Result<Endpoint, transport::Error> {
    Ok(endpoint)
}

#[derive(Clone)]
pub(crate) enum Handshake {}

impl Handshake {
    pub(crate) fn new(_: &Uri, _: &Tls) -> Result<Self, StdError> {
        Err(MISSING.into())
    }

    pub(crate) fn run<S>(self, _: S) -> Ready<io::Result<S>> {
        match self {}
    }
}
