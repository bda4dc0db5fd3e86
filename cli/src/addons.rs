//! Commands provided by add-ons (optional features built on top of the core).
//!
//! Each add-on has its own module and a Cargo feature that is enabled by default. If a feature is
//! disabled, its commands still appear in the help, but running one fails with an error explaining
//! which feature is missing.

#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "logs")]
mod logs;
#[cfg(feature = "notify")]
mod notifications;
#[cfg(feature = "publish")]
mod publishing;
#[cfg(feature = "reach")]
mod reach;

/// Exports the commands of an add-on, or replacements that fail if its feature is disabled.
macro_rules! commands {
    ($feature:literal, $module:ident: $($command:ident),+) => {
        #[cfg(feature = $feature)]
        pub(crate) use $module::{$($command),+};
        $(
            #[cfg(not(feature = $feature))]
            pub(crate) async fn $command<A>(_args: A) -> Result<(), crate::exit::Failure> {
                Err(crate::exit::Failure::missing_feature($feature))
            }
        )+
    };
}

commands!("cluster", cluster: cluster);
commands!("logs", logs: log);
commands!("notify", notifications: notifications);
commands!("publish", publishing: publish);
commands!("reach", reach: forward, link, offer, offers, pipe, proxy, send, ssh_config, up);

#[cfg(feature = "reach")]
pub(crate) use reach::{restart as restart_service, saved_trace_variables};

/// Returns `false`, because only `meetpoint up` can restart itself.
#[cfg(not(feature = "reach"))]
pub(crate) async fn restart_service(_login: &crate::join::stored_login::Login) -> bool {
    false
}
