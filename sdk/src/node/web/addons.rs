//! A stub for pages, which have no add-ons.

use std::convert::Infallible;
use std::error::Error;

use crate::api::context::NodeContext;

pub(super) type ConfiguredDirectory = Infallible;

#[derive(Debug)]
pub(super) struct Addons;

impl Addons {
    pub(super) fn new(_: &NodeContext, _: Option<ConfiguredDirectory>) -> Result<Self, Infallible> {
        Ok(Self)
    }

    pub(super) async fn flush(&self) {}

    pub(super) async fn ended(&self) {}
}

pub(super) fn is_transient(_: &(dyn Error + 'static)) -> bool {
    false
}
