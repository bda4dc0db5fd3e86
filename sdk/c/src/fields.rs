//! The named fields of an event or a state, as C strings.

use std::collections::BTreeMap;
use std::ffi::CString;

use serde_json::Value;

use crate::error::c_text;
use crate::ffi::Text;

/// A flattened JSON object. The names of nested fields are joined with dots.
#[derive(Default)]
pub(crate) struct Fields(BTreeMap<String, CString>);

impl Fields {
    pub(crate) fn new(object: Value) -> Self {
        let mut fields = Self::default();
        fields.add("", object);
        fields
    }

    pub(crate) fn get(&self, name: &Text<'_>) -> Option<&CString> {
        self.0.get(name.read("name").ok()?)
    }

    fn add(&mut self, path: &str, value: Value) {
        let text = match value {
            Value::Null => return,
            Value::Object(fields) => {
                for (name, value) in fields {
                    // Trailing underscores only avoid the keywords of other languages.
                    self.add(format!("{path}.{name}").trim_matches(['.', '_']), value);
                }
                return;
            }
            Value::String(text) => text,
            other => other.to_string(),
        };
        self.0.insert(path.to_owned(), c_text(text));
    }
}
