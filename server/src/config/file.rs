//! Reads the TOML configuration file, which uses flag names as keys.

mod advice;

use std::borrow::Cow;
use std::ffi::OsString;
use std::path::Path;

use clap::builder::PossibleValue;
use clap::{Arg, ArgAction};
use meetpoint_io::text_file::read_text;
use toml::Value;

use meetpoint_proto::shell;
use meetpoint_proto::text::{trim, truth};

use super::LayerError;

/// Reads the file.
pub(super) fn read(path: &Path) -> Result<toml::Table, LayerError> {
    let text = read_text(path).map_err(|source| LayerError::Read { path: path.to_path_buf(), source })?;
    let parsed = text.parse::<toml::Table>();
    let syntax_error = |line, reason| LayerError::Syntax { path: path.to_path_buf(), line, reason };

    // A short coturn file can be valid TOML.
    if let Some((line, key)) = advice::find_coturn_option(&text)
        && parsed.as_ref().ok().is_none_or(|table| table.contains_key(key))
    {
        let reason = format!(
            "`{key}` is a coturn option; to convert a coturn configuration file, run \
             `meetpoint config import {}`",
            shell::path(path)
        );
        return Err(syntax_error(line, reason));
    }

    parsed.map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let index = before.matches('\n').count();
        syntax_error(index + 1, advice::explain(&text, index, error.message()))
    })
}

/// Converts a value of the file to arguments.
pub(super) fn arguments(arg: &Arg, key: &str, value: &Value) -> Result<Vec<OsString>, &'static str> {
    let is_list = matches!(arg.get_action(), ArgAction::Append);
    if matches!(arg.get_action(), ArgAction::SetTrue) {
        return match value {
            Value::Boolean(true) => Ok(vec![format!("--{key}").into()]),
            Value::Boolean(false) => Ok(Vec::new()),
            Value::String(text) => match truth(trim(text)) {
                Some(true) => Ok(vec![format!("--{key}").into()]),
                Some(false) => Ok(Vec::new()),
                None => Err("expected true or false"),
            },
            _ => Err("expected true or false"),
        };
    }
    let one = |value: &Value| {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            // Formatting the number would silently change a secret such as 1234e56.
            Value::Float(_) if arg.is_hide_env_values_set() => return Err("put the value in quotes"),
            Value::Float(number) => number.to_string(),
            Value::Boolean(truth) => truth.to_string(),
            Value::Datetime(_) => return Err("TOML reads this as a date or time; put the value in quotes"),
            Value::Array(_) | Value::Table(_) => {
                return Err("expected a string, number or boolean, or a list of these");
            }
        };
        Ok(format!("--{key}={}", normalize(arg, trim(&text))).into())
    };
    match value {
        Value::Array(_) if !is_list => Err("expected a single value, not a list"),
        Value::Array(all) => all.iter().map(one).collect(),
        value => Ok(vec![one(value)?]),
    }
}

/// Converts a value to the form that the flag's parser takes: a list has only commas between its entries, and words such as `yes` or `0`
/// become `true` or `false`.
pub(super) fn normalize<'a>(arg: &Arg, text: &'a str) -> Cow<'a, str> {
    if let Some(delimiter) = arg.get_value_delimiter() {
        let entries = text.split([delimiter, '\n']).map(trim).filter(|entry| !entry.is_empty());
        return entries.collect::<Vec<_>>().join(&delimiter.to_string()).into();
    }
    let is_switch = arg.get_possible_values().iter().map(PossibleValue::get_name).eq(["true", "false"]);
    truth(text).filter(|_| is_switch).map_or(text.into(), |truth| truth.to_string().into())
}
