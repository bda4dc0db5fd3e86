//! Iterates over the operations of a path in the OpenAPI specification.

use utoipa::openapi::path::{Operation, PathItem};

/// The suffix of an operation's id at a path that omits the cluster `default`.
pub(crate) const ALIAS_SUFFIX: &str = "_in_default";

/// The operations of a path, each with whether its method changes something.
pub(crate) fn operations(item: &mut PathItem) -> impl Iterator<Item = (bool, &mut Operation)> {
    let PathItem { get, put, post, delete, patch, .. } = item;
    let all = [(false, get), (true, put), (true, post), (true, delete), (true, patch)];
    all.into_iter().filter_map(|(is_change, operation)| Some((is_change, operation.as_mut()?)))
}
