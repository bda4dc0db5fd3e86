//! Derives the default node name from the machine's hostname.

/// The host's name without its domain, if that is a valid node name.
pub(crate) fn machine_name() -> String {
    #[cfg(unix)]
    let name = nix::unistd::gethostname();
    #[cfg(windows)]
    let name = winapi_util::sysinfo::get_computer_name(winapi_util::sysinfo::ComputerNameKind::DnsHostname);
    let name = name.ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
    let name = name.split('.').next().unwrap_or_default();
    name.parse::<meetpoint_proto::NodeName>().map_or_else(|_| "machine".to_owned(), |name| name.to_string())
}
