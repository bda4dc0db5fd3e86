//! Options that assign an owner and tags to a node.

use clap::Args;
use meetpoint_proto::access::{InvalidName, check_tag};
use serde_json::{Value, json};

/// The owner and tags that the server attests.
#[derive(Debug, Args)]
pub(crate) struct AttributeArgs {
    /// Owner of the node, for use in access rules.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// Tag to assign to the node, for use in access rules.
    ///
    /// Can be repeated, or be a comma-separated list. Write `\,` for a comma within a tag.
    /// Spaces around the entries of a list are ignored, but a single tag is used exactly.
    #[arg(long = "tag", value_name = "TAG", value_parser = TagList::parse)]
    tags: Vec<TagList>,
}

/// The value of one `--tag` option.
#[derive(Debug, Clone)]
struct TagList(Vec<String>);

impl TagList {
    fn parse(text: &str) -> Result<Self, InvalidName> {
        // An argument cannot contain NUL, so it can stand in for the escaped commas.
        let text = text.replace(r"\,", "\0");
        let entries =
            if text.contains(',') { text.split(',').map(str::trim).collect() } else { vec![&*text] };
        let tags: Vec<String> = entries.iter().map(|tag| tag.replace('\0', ",")).collect();

        tags.iter().try_for_each(|tag| check_tag(tag))?;
        Ok(Self(tags))
    }
}

impl AttributeArgs {
    /// Sets only the given fields in a request's body, because older servers refuse them.
    pub(crate) fn add_to(&self, mut body: Value) -> Value {
        if let Some(owner) = &self.owner {
            body["owner"] = json!(owner);
        }
        if !self.tags.is_empty() {
            body["tags"] = self.tags.iter().flat_map(|list| list.0.clone()).collect();
        }
        body
    }
}
