//! Keeps the XDP program attached to the network devices that have a relay address and logs any
//! change in status.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use aya::Ebpf;
use aya::programs::XdpMode;
use aya::programs::xdp::XdpLink;
use nix::libc;
use tracing::{info, warn};

use super::network::{Link, Network};
use super::{AnyError, os_error, program, root_cause};

/// Why the program is not attached to a device.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum AttachError {
    #[error("not an Ethernet device")]
    NotEthernet,
    #[error(
        "the driver does not support XDP; the device may be a bridge or VLAN, or LRO may be enabled (run \
         `ethtool -K DEVICE lro off` and restart the server)"
    )]
    NoDriver,
    #[error(
        "the veth peer would drop packets sent by XDP; run `ethtool -K OTHER_END gro on` (requires \
         Linux 6.3 or later)"
    )]
    VethPeer,
    #[error("another XDP program is already attached")]
    Busy,
    #[error(
        "the driver rejected the XDP program (try a smaller MTU, or reduce the number of queues and restart \
         the server): {0}"
    )]
    Refused(String),
}

struct Device {
    link: Link,
    /// Dropping the attachment detaches the program.
    attachment: Result<XdpLink, AttachError>,
}

pub(super) struct Devices {
    ebpf: Ebpf,
    relay_ips: Box<dyn Fn() -> Vec<IpAddr> + Send>,
    by_index: BTreeMap<u32, Device>,
}

impl Devices {
    pub(super) fn new(ebpf: Ebpf, relay_ips: Box<dyn Fn() -> Vec<IpAddr> + Send>) -> Self {
        Self { ebpf, relay_ips, by_index: BTreeMap::new() }
    }

    /// The device with this index, if the program is attached to it.
    pub(super) fn attached(&self, index: u32) -> Option<&Link> {
        self.by_index.get(&index).filter(|device| device.attachment.is_ok()).map(|device| &device.link)
    }

    pub(super) fn refresh(&mut self, network: &mut Network) {
        let wanted: BTreeSet<u32> =
            (self.relay_ips)().into_iter().filter_map(|ip| network.device_of(ip)).collect();
        let mut before = std::mem::take(&mut self.by_index);
        for index in wanted {
            if let Some(link) = network.link(index) {
                let device = self.update(index, link, before.remove(&index));
                self.by_index.insert(index, device);
            }
        }
    }

    fn update(&mut self, index: u32, link: Link, before: Option<Device>) -> Device {
        let logged = before.as_ref().map(|device| device.attachment.as_ref().err().cloned());
        let attachment = match before {
            _ if link.mac.is_none() => Err(AttachError::NotEthernet),
            _ if link.drops_xdp_packets => Err(AttachError::VethPeer),
            Some(Device { attachment: Ok(attachment), .. }) => Ok(attachment),
            // Some drivers reset the device for each attempt, so they are asked again only after a change.
            Some(Device { attachment: Err(error), link: old })
                if old == link && error != AttachError::Busy =>
            {
                Err(error)
            }
            _ => self.attach(index).map_err(|error| reason(&error)),
        };
        if logged.as_ref().map(Option::as_ref) != Some(attachment.as_ref().err()) {
            match &attachment {
                Ok(_) => info!("kernel relaying enabled on {}", link.name),
                Err(error) => warn!(
                    "kernel relaying is unavailable on {}; falling back to user space: {error}",
                    link.name
                ),
            }
        }
        Device { link, attachment }
    }

    /// Attaches the program in driver mode only: generic mode is no faster than sockets, and sees several
    /// datagrams as one.
    fn attach(&mut self, index: u32) -> Result<XdpLink, AnyError> {
        let program = program(&mut self.ebpf)?;
        let id = program.attach(index, XdpMode::Driver)?;
        Ok(program.take_link(id)?)
    }
}

fn reason(error: &AnyError) -> AttachError {
    match os_error(&**error).and_then(std::io::Error::raw_os_error) {
        Some(libc::EOPNOTSUPP) => AttachError::NoDriver,
        Some(libc::EBUSY | libc::EEXIST) => AttachError::Busy,
        _ => AttachError::Refused(root_cause(&**error)),
    }
}
