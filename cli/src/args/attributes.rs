//! Options that assign an owner and tags to a node.

use clap::Args;
use serde_json::{Value, json};

/// The owner and tags that the server attests.
#[derive(Debug, Args)]
pub(crate) struct AttributeArgs {
    /// Owner of the node, for use in access rules.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// Tag to assign to the node, for use in access rules.
    ///
    /// Can be repeated.
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',', value_parser = super::node::name)]
    tags: Vec<String>,
}

impl AttributeArgs {
    /// Sets only the given fields in a request's body, because older servers refuse them.
    pub(crate) fn add_to(&self, mut body: Value) -> Value {
        if let Some(owner) = &self.owner {
            body["owner"] = json!(owner);
        }
        if !self.tags.is_empty() {
            body["tags"] = json!(self.tags);
        }
        body
    }
}
