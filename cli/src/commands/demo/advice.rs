//! Explains what to change on a machine where the demo cannot create its NATs.

use meetpoint_lab::LabError;

/// The sysctls that can block user namespaces, each with its blocking value and a working value.
const SYSCTLS: [(&str, &str, &str); 5] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "1000"),
    ("user.max_mnt_namespaces", "0", "1000"),
    ("user.max_net_namespaces", "0", "1000"),
];

/// Docker, Podman and systemd create these files in a container.
const CONTAINER_FILES: [&str; 3] = ["/.dockerenv", "/run/.containerenv", "/run/systemd/container"];

const NOT_LINUX: &str = "Run the demo in a Linux virtual machine.";
const TOOLS: &str = "The demo needs `ip` (iproute2), `nft` (nftables) and `unshare` (util-linux). \
                     It also searched /usr/sbin and /sbin, so you do not need to add them to your PATH.";
const CONTAINER: &str = "Containers usually block namespaces, or protect /proc/sys and /sys. \
                         Run the demo on the host, or start the container with --privileged.";
const LIMIT: &str = "You have reached a limit on namespaces. Raise the sysctls user.max_user_namespaces, \
                     user.max_mnt_namespaces and user.max_net_namespaces.";
const POLICY: &str = "The kernel lacks CONFIG_USER_NS or CONFIG_NET_NS, or a container, a chroot or a \
                      security policy blocks user namespaces. Run the demo on the host with sudo.";
const DEVICES: &str = "The kernel must support veth and bridge devices. \
                       Load them with `sudo modprobe -a veth bridge`.";
const NAT: &str = "The kernel must support NAT with nftables. \
                   Load it with `sudo modprobe -a nf_tables nft_chain_nat nft_masq nft_ct`.";

/// Returns the error, followed by a line for each known fix.
pub(super) fn explain(error: &LabError) -> String {
    let mut lines = vec![error.to_string()];
    lines.extend(fixes(error, |path| std::fs::read_to_string(path).ok()));
    lines.join("\n")
}

/// `read` returns the contents of a file, if it exists.
fn fixes(error: &LabError, read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let message = error.to_string();
    let is_at_limit = message.contains("No space left on device");
    let is_denied = ["Operation not permitted", "Permission denied", "Read-only file system"]
        .iter()
        .any(|text| message.contains(text));
    let is_container = CONTAINER_FILES.into_iter().any(|file| read(file).is_some());

    let fix = match error {
        LabError::NotLinux => NOT_LINUX,
        LabError::MissingTool { .. } => TOOLS,
        // A container shows the host's sysctls, but changing them would not be enough.
        LabError::UserNamespace { .. } if is_denied && is_container => CONTAINER,
        LabError::UserNamespace { .. } => match blocking_sysctls(read) {
            found if !found.is_empty() => return found,
            _ if is_at_limit => LIMIT,
            _ => POLICY,
        },
        LabError::Tool { .. } if is_at_limit => LIMIT,
        LabError::Tool { .. } | LabError::Namespace { .. } if is_denied => CONTAINER,
        LabError::Tool { command, .. } if command.contains("/nft\"") => NAT,
        LabError::Tool { .. } => DEVICES,
        _ => return Vec::new(),
    };
    vec![fix.to_owned()]
}

/// Describes each sysctl that blocks user namespaces on this machine.
fn blocking_sysctls(read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let mut found = Vec::new();
    for (name, blocking, working) in SYSCTLS {
        let value = read(&format!("/proc/sys/{}", name.replace('.', "/")));
        if value.is_some_and(|value| value.trim() == blocking) {
            found.push(format!(
                "The sysctl {name} is {blocking}. To lift this restriction for all users until the \
                 next reboot, run `sudo sysctl {name}={working}`."
            ));
            if name.starts_with("kernel.") {
                found.push("To keep the restriction, run the demo with sudo instead.".to_owned());
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fix_matches_the_restriction() {
        const APPARMOR: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";
        let error = LabError::UserNamespace { reason: "Operation not permitted".to_owned() };

        for (file, contents, expected) in [
            (APPARMOR, "1\n", "sysctl kernel.apparmor_restrict_unprivileged_userns=0"),
            (APPARMOR, "0\n", POLICY),
            ("/proc/sys/kernel/unprivileged_userns_clone", "0\n", "unprivileged_userns_clone=1"),
            ("/proc/sys/user/max_net_namespaces", "0\n", "sysctl user.max_net_namespaces=1000"),
            ("/.dockerenv", "", CONTAINER),
        ] {
            let found = fixes(&error, |path| (path == file).then(|| contents.to_owned()));
            assert!(found[0].contains(expected), "{file}: {found:?}");
        }
    }

    #[test]
    fn the_fix_matches_the_error() {
        let ip = |reason: &str| LabError::Tool { command: "ip".to_owned(), reason: reason.to_owned() };

        for (error, expected) in [
            (LabError::NotLinux, NOT_LINUX),
            (ip("Error: Unknown device type."), DEVICES),
            (ip("unshare failed: No space left on device"), LIMIT),
            (ip("mount of /sys failed: Operation not permitted"), CONTAINER),
        ] {
            assert_eq!(fixes(&error, |_| None), [expected], "{error}");
        }
    }
}
