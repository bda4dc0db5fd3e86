//! Refuses the flags of the features that this build lacks, and each backup or restore that would lose their data.

use std::path::Path;

use clap::Arg;
use thiserror::Error;

use crate::config::data_dir::files::{LOGS_FOLDER, RAFT_FOLDER};

/// The flags and the stored data of a Cargo feature.
struct Feature {
    name: &'static str,
    is_built: bool,
    /// The flags, each with its environment variable.
    flags: &'static [(&'static str, &'static str)],
    /// The folder of the data directory that a backup includes or a restore replaces.
    folder: Option<&'static str>,
    /// The prefix of the feature's tables in a backup.
    backup_prefix: Option<&'static str>,
}

/// `blocks` is not listed: it has no flags, and neither a backup nor a restore touches its folder.
const FEATURES: &[Feature] = &[
    Feature {
        name: "logs",
        is_built: cfg!(feature = "logs"),
        flags: &[("logs-quota", "MEETPOINT_LOGS_QUOTA")],
        folder: Some(LOGS_FOLDER),
        backup_prefix: Some("backup_logs_"),
    },
    Feature {
        name: "notify",
        is_built: cfg!(feature = "notify"),
        flags: &[
            ("notify-webhook", "MEETPOINT_NOTIFY_WEBHOOK"),
            ("notify-webhook-secret", "MEETPOINT_NOTIFY_WEBHOOK_SECRET"),
            ("notify-ntfy", "MEETPOINT_NOTIFY_NTFY"),
            ("notify-ntfy-token", "MEETPOINT_NOTIFY_NTFY_TOKEN"),
            ("notify-slack", "MEETPOINT_NOTIFY_SLACK"),
            ("notify-matrix", "MEETPOINT_NOTIFY_MATRIX"),
            ("notify-matrix-room", "MEETPOINT_NOTIFY_MATRIX_ROOM"),
            ("notify-matrix-token", "MEETPOINT_NOTIFY_MATRIX_TOKEN"),
            ("notify-email", "MEETPOINT_NOTIFY_EMAIL"),
            ("notify-email-from", "MEETPOINT_NOTIFY_EMAIL_FROM"),
            ("notify-smtp", "MEETPOINT_NOTIFY_SMTP"),
            ("notify-smtp-user", "MEETPOINT_NOTIFY_SMTP_USER"),
            ("notify-smtp-password", "MEETPOINT_NOTIFY_SMTP_PASSWORD"),
            ("notify-command", "MEETPOINT_NOTIFY_COMMAND"),
            ("notify-ca", "MEETPOINT_NOTIFY_CA"),
            ("notify-kinds", "MEETPOINT_NOTIFY_KINDS"),
            ("notify-offline-after", "MEETPOINT_NOTIFY_OFFLINE_AFTER"),
            ("notify-ignore", "MEETPOINT_NOTIFY_IGNORE"),
            ("notify-disk-below", "MEETPOINT_NOTIFY_DISK_BELOW"),
        ],
        folder: None,
        backup_prefix: None,
    },
    Feature {
        name: "publish",
        is_built: cfg!(feature = "publish"),
        flags: &[
            ("public-domain", "MEETPOINT_PUBLIC_DOMAIN"),
            ("public-https", "MEETPOINT_PUBLIC_HTTPS"),
            ("public-http", "MEETPOINT_PUBLIC_HTTP"),
            ("public-proxy", "MEETPOINT_PUBLIC_PROXY"),
            ("public-ports", "MEETPOINT_PUBLIC_PORTS"),
            ("public-cert", "MEETPOINT_PUBLIC_CERT"),
            ("public-cert-key", "MEETPOINT_PUBLIC_CERT_KEY"),
            ("public-key", "MEETPOINT_PUBLIC_KEY"),
            ("public-requests-per-source", "MEETPOINT_PUBLIC_REQUESTS_PER_SOURCE"),
        ],
        folder: None,
        backup_prefix: None,
    },
    Feature {
        name: "replication",
        is_built: cfg!(feature = "replication"),
        flags: &[
            ("raft-addr", "MEETPOINT_RAFT_ADDR"),
            ("raft-advertise", "MEETPOINT_RAFT_ADVERTISE"),
            ("join", "MEETPOINT_JOIN"),
            ("election-timeout", "MEETPOINT_ELECTION_TIMEOUT"),
            ("edge", "MEETPOINT_EDGE"),
            ("secret-file", "MEETPOINT_RAFT_SECRET_FILE"),
        ],
        folder: Some(RAFT_FOLDER),
        backup_prefix: None,
    },
];

/// A flag or some data needs a feature that this build lacks.
#[derive(Debug, Clone, Copy, Error)]
#[error("{subject} requires the `{feature}` feature, which is not enabled in this build")]
pub(crate) struct MissingFeature {
    subject: &'static str,
    feature: &'static str,
}

impl Feature {
    fn needed_by(&self, subject: &'static str) -> MissingFeature {
        MissingFeature { subject, feature: self.name }
    }

    fn refusing_flags(&self) -> impl Iterator<Item = Arg> {
        let refusal = self.needed_by("this setting");
        self.flags.iter().map(move |&(flag, variable)| {
            Arg::new(flag)
                .long(flag)
                .env(variable)
                .hide(true)
                // The value may be a secret.
                .hide_env_values(true)
                .value_name("VALUE")
                .num_args(0..=1)
                .default_missing_value("true")
                .value_parser(move |_: &str| Err::<String, _>(refusal))
        })
    }
}

fn absent() -> impl Iterator<Item = &'static Feature> {
    FEATURES.iter().filter(|feature| !feature.is_built)
}

/// Hidden flags that refuse every value, from the command line, a variable or the configuration file.
pub(crate) fn flags() -> impl Iterator<Item = Arg> {
    absent().flat_map(Feature::refusing_flags)
}

/// Checks that this build can back up or replace a whole data directory.
pub(crate) fn check_data(data: &Path) -> Result<(), MissingFeature> {
    let needed = absent().find(|feature| feature.folder.is_some_and(|folder| data.join(folder).exists()));
    needed.map_or(Ok(()), |feature| Err(feature.needed_by("some data in the data directory")))
}

/// Checks that this build can restore a backup with these tables.
pub(crate) fn check_backup(tables: &[String]) -> Result<(), MissingFeature> {
    let has_table = |prefix: &str| tables.iter().any(|table| table.starts_with(prefix));
    let needed = absent().find(|feature| feature.backup_prefix.is_some_and(has_table));
    needed.map_or(Ok(()), |feature| Err(feature.needed_by("some data in the backup")))
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command};

    use super::*;
    use crate::config::ServeArgs;

    #[test]
    fn the_listed_flags_are_those_of_the_features() {
        let command = ServeArgs::augment_args(Command::new("serve"));
        let listed: Vec<_> = FEATURES.iter().flat_map(|feature| feature.flags).collect();
        for (flag, variable) in &listed {
            if let Some(arg) = command.get_arguments().find(|arg| arg.get_long() == Some(flag)) {
                assert_eq!(arg.get_env().unwrap(), *variable);
            } else {
                let mut aliases = command.get_arguments().filter_map(Arg::get_all_aliases).flatten();
                assert!(aliases.any(|alias| alias == *flag), "{flag}");
            }
        }
        for arg in command.get_arguments() {
            if matches!(arg.get_help_heading(), Some("Notifications" | "Public addresses" | "Replication")) {
                assert!(listed.iter().any(|(flag, _)| arg.get_long() == Some(flag)), "{}", arg.get_id());
            }
        }
    }

    #[test]
    fn a_refusal_names_the_flag_and_its_feature() {
        let command = Command::new("serve").args(FEATURES.iter().flat_map(Feature::refusing_flags));
        assert!(command.clone().try_get_matches_from(["serve"]).is_ok());
        for (argv, feature) in
            [(vec!["serve", "--logs-quota", "1G"], "`logs`"), (vec!["serve", "--edge"], "`replication`")]
        {
            let error = command.clone().try_get_matches_from(&argv).unwrap_err().to_string();
            assert!(error.contains(argv[1]) && error.contains(feature), "{error}");
        }
    }

    #[test]
    fn only_a_build_with_logs_backs_them_up_and_restores_them() {
        let data = tempfile::tempdir().unwrap();
        assert!(check_data(data.path()).is_ok());
        std::fs::create_dir(data.path().join(LOGS_FOLDER)).unwrap();
        assert_eq!(check_data(data.path()).is_ok(), cfg!(feature = "logs"));
        assert!(check_backup(&["backup_files".to_owned()]).is_ok());
        assert_eq!(check_backup(&["backup_logs_entries".to_owned()]).is_ok(), cfg!(feature = "logs"));
    }
}
