//! A member's settings from the environment.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use meetpoint_cluster_machine::Config;
use meetpoint_io::file::read_small;
use meetpoint_proto::text::{decode, is_service_link};

use super::{Builder, Secrets};
use crate::error::StartError;

/// The variables of each setting; the first one that is set and not empty counts.
const NAME: &[&str] = &["MEETPOINT_NAME", "NODE_NAME"];
const PORT: &[&str] = &["MEETPOINT_CLUSTER_PORT", "CLUSTER_PORT"];
const SEEDS: &[&str] = &["MEETPOINT_SEEDS", "CLUSTER_SEEDS"];
const SECRET: &[&str] = &["MEETPOINT_CLUSTER_SECRET", "CLUSTER_SECRET"];
const SECRET_FILE: &[&str] = &["MEETPOINT_CLUSTER_SECRET_FILE", "CLUSTER_SECRET_FILE"];
const BIND_IP: &[&str] = &["MEETPOINT_BIND_IP", "CLUSTER_BIND_IP"];
const CLUSTER_NETWORK_TYPE: &[&str] = &["MEETPOINT_CLUSTER_NETWORK_TYPE"];
const NODE_NETWORK_TYPE: &[&str] = &["MEETPOINT_NODE_NETWORK_TYPE"];
const NODE_ADDR: &[&str] = &["MEETPOINT_NODE_ADDR"];
const HEARTBEAT_INTERVAL: &[&str] = &["MEETPOINT_HEARTBEAT_INTERVAL", "CLUSTER_HEARTBEAT_INTERVAL"];
const HEARTBEAT_MISSES: &[&str] = &["MEETPOINT_HEARTBEAT_MISSES", "CLUSTER_HEARTBEAT_MISSES"];

impl Builder {
    /// The settings that the environment has:
    ///
    /// | variable | or | |
    /// |---|---|---|
    /// | `NODE_NAME` | `MEETPOINT_NAME` | the name. Required |
    /// | `CLUSTER_PORT` | `MEETPOINT_CLUSTER_PORT` | [`Builder::port`] |
    /// | `CLUSTER_BIND_IP` | `MEETPOINT_BIND_IP` | [`Builder::host`] |
    /// | `CLUSTER_SEEDS` | `MEETPOINT_SEEDS` | [`Builder::seeds`], with commas between them |
    /// | `CLUSTER_SECRET` | `MEETPOINT_CLUSTER_SECRET` | [`Builder::secret`] |
    /// | `CLUSTER_SECRET_FILE` | `MEETPOINT_CLUSTER_SECRET_FILE` | a file with [`Builder::secrets`], one a line |
    /// | `CLUSTER_HEARTBEAT_INTERVAL` | `MEETPOINT_HEARTBEAT_INTERVAL` | of [`Config::heartbeat`], as in `500ms` or `2s` |
    /// | `CLUSTER_HEARTBEAT_MISSES` | `MEETPOINT_HEARTBEAT_MISSES` | the same |
    /// | | `MEETPOINT_CLUSTER_NETWORK_TYPE` | [`Builder::cluster_network_type`] |
    /// | | `MEETPOINT_NODE_NETWORK_TYPE` | [`Builder::node_network_type`] |
    /// | | `MEETPOINT_NODE_ADDR` | [`Builder::node_addr`] |
    ///
    /// # Errors
    /// [`StartError::Variable`] names the variable.
    pub fn from_env() -> Result<Self, StartError> {
        Self::of_variables(environment)
    }

    /// The settings from the environment, for a member of this name.
    ///
    /// # Errors
    /// As [`Builder::from_env`].
    pub fn from_env_as(name: impl Into<String>) -> Result<Self, StartError> {
        Self::new(name).or_env()
    }

    /// Fills the settings that are still unset from the environment.
    ///
    /// # Errors
    /// As [`Builder::from_env`].
    pub fn or_env(self) -> Result<Self, StartError> {
        self.or_variables(environment)
    }

    fn of_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, StartError> {
        let name = find(&variable, NAME)
            .ok_or_else(|| wrong("NODE_NAME", "required variable is not set".to_owned()))?;
        Self::new(name.1).or_variables(variable)
    }

    fn or_variables(mut self, variable: impl Fn(&str) -> Option<String>) -> Result<Self, StartError> {
        let find = |names: &[&'static str]| find(&variable, names);
        if let (None, Some((name, port))) = (self.port, find(PORT)) {
            let port = port.parse().map_err(|_| {
                wrong(name, format!("invalid port {port:?}: expected a number from 0 to 65535"))
            })?;
            self = self.port(port);
        }
        if let (None, Some((_, ip))) = (&self.host, find(BIND_IP)) {
            self = self.host(ip);
        }
        if let (false, Some((_, seeds))) = (self.has_seeds(), find(SEEDS)) {
            let seeds = seeds.split(',').map(str::trim).filter(|seed| !seed.is_empty());
            self = self.seeds(seeds);
        }
        if self.secrets.0.is_empty() && !self.has_token {
            self.secrets = secrets(find)?;
        }
        if self.config.is_none() {
            self.config = heartbeat(find)?;
        }
        if self.network.cluster_type.is_none()
            && let Some((name, text)) = find(CLUSTER_NETWORK_TYPE)
        {
            self = self.cluster_network_type(parse(name, &text)?);
        }
        if self.network.node_type.is_none()
            && let Some((name, text)) = find(NODE_NETWORK_TYPE)
        {
            self = self.node_network_type(parse(name, &text)?);
        }
        if self.network.node_addr.is_none()
            && let Some((name, text)) = find(NODE_ADDR)
        {
            self = self.node_addr(parse(name, &text)?);
        }
        Ok(self)
    }
}

type Variable = Option<(&'static str, String)>;

fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn wrong(name: &'static str, reason: String) -> StartError {
    StartError::Variable { name, reason }
}

fn parse<T: FromStr<Err: Display>>(name: &'static str, text: &str) -> Result<T, StartError> {
    text.parse().map_err(|error| wrong(name, format!("invalid value {text:?}: {error}")))
}

/// The first of these variables that is set and not empty, with its value.
fn find(variable: &impl Fn(&str) -> Option<String>, names: &[&'static str]) -> Variable {
    names.iter().find_map(|name| {
        let value = variable(name)?.trim().to_owned();
        // For a service called `cluster` Kubernetes sets `CLUSTER_PORT`.
        (!value.is_empty() && !is_service_link(&value)).then_some((*name, value))
    })
}

fn secrets(find: impl Fn(&[&'static str]) -> Variable) -> Result<Secrets, StartError> {
    if let Some((_, secret)) = find(SECRET) {
        return Ok(Secrets(vec![secret]));
    }
    let Some((name, file)) = find(SECRET_FILE) else { return Ok(Secrets::default()) };
    let unusable = |error: &dyn Display| wrong(name, format!("{file}: {error}"));
    let bytes = read_small(file.as_ref()).map_err(|error| unusable(&error))?;
    let text = decode(&bytes).map_err(|error| unusable(&error))?;
    Secrets::of_file(&text).map_err(|error| unusable(&error))
}

/// Reads `500ms`, `2s` or `2`.
fn seconds(text: &str) -> Option<Duration> {
    let (number, parts) = match text.strip_suffix("ms") {
        Some(number) => (number, 1_000.0),
        None => (text.strip_suffix('s').unwrap_or(text), 1.0),
    };
    let seconds = Duration::try_from_secs_f64(number.parse::<f64>().ok()? / parts).ok()?;
    (!seconds.is_zero()).then_some(seconds)
}

fn heartbeat(find: impl Fn(&[&'static str]) -> Variable) -> Result<Option<Config>, StartError> {
    let (interval, misses) = (find(HEARTBEAT_INTERVAL), find(HEARTBEAT_MISSES));
    if interval.is_none() && misses.is_none() {
        return Ok(None);
    }
    let interval = interval.map(|(name, text)| {
        seconds(&text).ok_or_else(|| {
            wrong(name, format!("invalid duration {text:?}: expected a value such as 500ms or 2s"))
        })
    });
    let misses = misses.map(|(name, text)| {
        text.parse()
            .map_err(|_| wrong(name, format!("invalid heartbeat count {text:?}: expected a whole number")))
    });
    let (interval, misses) = (interval.transpose()?, misses.transpose()?);
    let (default_interval, default_misses) = Config::HEARTBEAT;
    let config = Config::heartbeat(interval.unwrap_or(default_interval), misses.unwrap_or(default_misses));
    Ok(Some(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(variables: &[(&str, &str)], expect: Result<&str, &str>) {
        let find = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        let found = Builder::of_variables(find).map(|builder| {
            let Builder { name, host, port, secrets, seeds, .. } = builder;
            format!("{name} {host:?} {port:?} {} {seeds:?}", secrets.0.join("+"))
        });
        match (found, expect) {
            (Ok(found), Ok(expect)) => assert_eq!(found, expect),
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{error}"),
            (found, expect) => panic!("{found:?}, expected {expect:?}"),
        }
    }

    #[test]
    fn variables_are_read_into_settings() {
        check(&[], Err("NODE_NAME"));
        check(&[("NODE_NAME", "a")], Ok("a None None  []"));
        let all = [
            ("NODE_NAME", "a"),
            ("CLUSTER_PORT", "4370"),
            ("CLUSTER_BIND_IP", "10.0.0.5"),
            ("CLUSTER_SEEDS", "s1@10.0.0.1:4369, s2@10.0.0.2:4369,"),
            ("CLUSTER_SECRET", "correct, horse"),
        ];
        let seeds = r#"["s1@10.0.0.1:4369", "s2@10.0.0.2:4369"]"#;
        check(&all, Ok(&format!(r#"a Some("10.0.0.5") Some(4370) correct, horse {seeds}"#)));
        check(&[("NODE_NAME", "a"), ("MEETPOINT_NAME", "b"), ("CLUSTER_PORT", "")], Ok("b None None  []"));
        check(&[("NODE_NAME", "a"), ("CLUSTER_PORT", "x")], Err("CLUSTER_PORT: invalid port \"x\""));
        check(&[("NODE_NAME", "a"), ("CLUSTER_PORT", "tcp://10.0.0.1:4369")], Ok("a None None  []"));
        check(&[("NODE_NAME", "a"), ("CLUSTER_SECRET_FILE", "/nowhere")], Err("/nowhere"));
        check(
            &[("NODE_NAME", "a"), ("MEETPOINT_CLUSTER_NETWORK_TYPE", "OPEN")],
            Err("NETWORK_TYPE: invalid value \"OPEN\""),
        );
        check(&[("NODE_NAME", "a"), ("CLUSTER_HEARTBEAT_INTERVAL", "soon")], Err("500ms or 2s"));
    }

    #[test]
    fn environment_does_not_override_explicit_settings() {
        let find = |name: &str| match name {
            "CLUSTER_PORT" => Some("1".to_owned()),
            "CLUSTER_SEEDS" => Some("a@10.0.0.1:1".to_owned()),
            "CLUSTER_HEARTBEAT_INTERVAL" => Some("250ms".to_owned()),
            "CLUSTER_HEARTBEAT_MISSES" => Some("4".to_owned()),
            _ => None,
        };
        let builder = Builder::new("b").seed("c@10.0.0.2:2").or_variables(find).expect("good variables");
        assert_eq!((builder.port, &builder.seeds[..]), (Some(1), &["c@10.0.0.2:2".to_owned()][..]));
        assert_eq!(builder.config, Some(Config::heartbeat(Duration::from_millis(250), 4)));
    }
}
