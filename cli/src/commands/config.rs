//! Implements `meetpoint config`, `meetpoint completions` and `meetpoint man`.
//!
//! This module also formats command-line parsing errors.

mod import;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Arg, Command, CommandFactory};
use meetpoint_proto::shown::HIDDEN;
use meetpoint_proto::text::unquote;
use meetpoint_server::{Invocation, LayerError, Layered, Origin, Setting};
use serde_json::{Value, json};

use crate::args::{Cli, CompletionsArgs, ConfigArgs, ConfigCommand, ExplainedCommand, ManArgs};
use crate::commands::{node, serve};
use crate::exit::Failure;
use crate::log::LogFormat;
use crate::output;
use crate::output::table::Table;

/// `meetpoint config`.
pub(crate) async fn config(args: ConfigArgs, layered: &Layered) -> Result<(), Failure> {
    match args.command {
        ConfigCommand::Explain { json, command } => explain(command, json, layered).await,
        ConfigCommand::Import { file } => import::run(&file),
    }
}

async fn explain(command: ExplainedCommand, json: bool, layered: &Layered) -> Result<(), Failure> {
    let mut settings = sorted(layered);
    if let ExplainedCommand::Serve(args) = &command
        && args.dev
    {
        for (name, values) in serve::dev::preset(&args.serve, &layered.settings) {
            let Some(setting) = settings.iter_mut().find(|setting| setting.name == name) else { continue };
            if setting.origin == Origin::Default {
                setting.origin = Origin::Preset("--dev");
            }
            setting.values = values;
        }
    }

    let printed = if json {
        output::print(Value::Array(settings.iter().map(object).collect()))
    } else {
        output::print(table(&settings).trim_end())
    };
    // Validated after printing, so that an error is the last line.
    match command {
        ExplainedCommand::Serve(args) => serve::check(&args, &layered.settings).await?,
        ExplainedCommand::Node(args) => node::builder(&args).map(drop)?,
    }
    printed
}

fn sorted(layered: &Layered) -> Vec<Setting> {
    let mut settings = layered.settings.clone();
    settings.sort_by(|a, b| a.name.cmp(&b.name));
    settings
}

/// The settings with which `serve` would start in this environment, without flags.
pub(crate) fn of_environment() -> Result<Vec<Setting>, String> {
    let line = ["meetpoint", "serve"].map(std::ffi::OsString::from);
    let layered = Invocation::new(Cli::command(), line).read();
    layered.map(|layered| sorted(&layered)).map_err(|error| in_one_line(&error))
}

fn built() -> Command {
    let mut cli = Cli::command();
    cli.build();
    cli
}

/// Secrets are the flags whose variables the help hides.
fn is_secret(arg: &Arg) -> bool {
    arg.is_hide_env_values_set()
}

/// The secrets in the environment, to remove them from a support archive.
pub(crate) fn secrets_of_environment() -> Vec<String> {
    let cli = built();
    let args = cli.get_subcommands().flat_map(Command::get_arguments).filter(|arg| is_secret(arg));
    args.filter_map(|arg| std::env::var(arg.get_env()?).ok())
        .map(|secret| unquote(&secret).to_owned())
        .collect()
}

/// The origin in a word, or the path of the file.
fn origin(setting: &Setting) -> String {
    match &setting.origin {
        Origin::Flag => "flag".to_owned(),
        Origin::Environment => "environment".to_owned(),
        Origin::File(path) => path.display().to_string(),
        Origin::Preset(flag) => (*flag).to_owned(),
        Origin::Default if setting.values.is_empty() => "-".to_owned(),
        Origin::Default => "default".to_owned(),
    }
}

fn values(setting: &Setting) -> Vec<String> {
    match (setting.is_secret, &setting.origin) {
        (true, Origin::Default) | (false, _) => setting.values.clone(),
        (true, _) => vec![HIDDEN.to_owned()],
    }
}

fn object(setting: &Setting) -> Value {
    let flag = format!("--{}", setting.name);
    json!({ "flag": flag, "variable": setting.env, "values": values(setting), "origin": origin(setting) })
}

/// The settings as a table.
pub(crate) fn table(settings: &[Setting]) -> String {
    let mut table = Table::new(&["FLAG", "VALUE", "SOURCE", "VARIABLE"]);
    for setting in settings {
        let values = values(setting);
        let value = if values.is_empty() { "-".to_owned() } else { values.join(",") };
        let variable = setting.env.clone().unwrap_or_else(|| "-".to_owned());
        table.row([format!("--{}", setting.name), value, origin(setting), variable]);
    }
    table.to_string()
}

/// `meetpoint completions`.
pub(crate) fn completions(args: &CompletionsArgs) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "meetpoint", &mut script);
    // The generated list of files splits names at spaces and ends at a folder. Without a list, bash completes the path itself.
    let script = String::from_utf8_lossy(&script).replace(r#"$(compgen -f "${cur}")"#, "");
    output::print(script.trim_end())
}

/// `meetpoint man`.
pub(crate) fn man(args: &ManArgs) -> Result<(), Failure> {
    let failed =
        |error| Failure::failed(format!("failed to write man pages to {}: {error}", args.dir.display()));
    clap_mangen::generate_to(Cli::command(), &args.dir).map_err(failed)
}

/// Reports an error of flags, environment or file; prints the page if help or the version was asked for.
pub(crate) fn report(error: LayerError) -> ExitCode {
    match error {
        LayerError::Usage(error)
            if matches!(
                error.kind(),
                ErrorKind::DisplayHelp
                    | ErrorKind::DisplayVersion
                    | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            ) =>
        {
            // Nothing can be reported if stdout is closed.
            let _ = error.print();
            ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(1))
        }
        error if error.is_final() => Failure::usage(in_one_line(&error)).report(LogFormat::Text),
        error => Failure::failed(in_one_line(&error)).report(LogFormat::Text),
    }
}

pub(crate) fn in_one_line(error: &LayerError) -> String {
    match error {
        LayerError::Usage(error) => one_line(error),
        other => other.to_string(),
    }
}

/// The error of a command line in one line: the flag, the value, and what is allowed.
fn one_line(error: &clap::Error) -> String {
    let text = error.render().to_string();
    // clap spreads the message over several lines, followed by the usage.
    let lines = text.lines().map(str::trim).take_while(|line| !line.starts_with("Usage:"));
    let message = lines.filter(|line| !line.is_empty() && !line.starts_with("For more information"));
    let line = message.collect::<Vec<_>>().join(" ");
    let line = line.strip_prefix("error: ").unwrap_or(&line);
    let line: String = line.chars().map(|c| if c.is_control() { '\u{FFFD}' } else { c }).collect();
    format!("{line} (try --help)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    /// A flag whose name ends in one of these words, or that has the URL of a receiver of notifications, is hidden like a secret.
    #[test]
    #[cfg_attr(not(feature = "replication"), ignore = "needs the add-ons")]
    fn secrets_are_marked() {
        fn check(command: &Command) {
            for arg in command.get_arguments() {
                let Some(long) = arg.get_long() else { continue };
                let by_name = ["token", "secret", "password", "invitation", "pass-command"]
                    .iter()
                    .any(|word| long.ends_with(word));
                let is_url = arg.get_value_names().is_some_and(|names| names[0] == "URL");
                let is_receiver = long.starts_with("notify-") && is_url;
                assert_eq!(is_secret(arg), by_name || is_receiver, "{} --{long}", command.get_name());
            }
            command.get_subcommands().for_each(check);
        }
        check(&built());
    }
}
