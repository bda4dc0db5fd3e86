//! A minimal netlink client for requests that have a single response (see `netlink(7)`).

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::libc;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};

const HEADER_LEN: usize = 16;
const ATTRIBUTE_HEADER_LEN: usize = 4;
const ALIGNMENT: usize = 4;
/// More than the description of a device takes, which is the longest response.
const MAX_RESPONSE_LEN: usize = 32 * 1024;

pub(super) struct Netlink {
    socket: OwnedFd,
    buffer: Vec<u8>,
}

impl Netlink {
    pub(super) fn open(protocol: SockProtocol) -> io::Result<Self> {
        let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
        Ok(Self { socket, buffer: vec![0; MAX_RESPONSE_LEN] })
    }

    /// Sends a request, and returns the response without its netlink header. `None` if the kernel reports an error or says nothing.
    pub(super) fn request(&mut self, kind: u16, fixed: &[u8], attributes: &[(u16, &[u8])]) -> Option<&[u8]> {
        let mut message = [&[0; HEADER_LEN], fixed].concat();
        for (kind, value) in attributes {
            message.extend(((ATTRIBUTE_HEADER_LEN + value.len()) as u16).to_ne_bytes());
            message.extend(kind.to_ne_bytes());
            message.extend(*value);
            message.resize(message.len().next_multiple_of(ALIGNMENT), 0);
        }
        let len = message.len() as u32;
        message[..4].copy_from_slice(&len.to_ne_bytes());
        message[4..6].copy_from_slice(&kind.to_ne_bytes());
        message[6..8].copy_from_slice(&(libc::NLM_F_REQUEST as u16).to_ne_bytes());
        send(self.socket.as_raw_fd(), &message, MsgFlags::empty()).ok()?;
        // The kernel has queued its response when `send` returns, so none is left over for a later request.
        let len = recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::MSG_DONTWAIT).ok()?;
        let (header, response) = self.buffer[..len].split_at_checked(HEADER_LEN)?;
        (header[4..6] != (libc::NLMSG_ERROR as u16).to_ne_bytes()).then_some(response)
    }
}

/// The value of an attribute in a list of them.
pub(super) fn attribute(mut list: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [len_0, len_1, kind_0, kind_1] = *list.first_chunk()?;
        let len = usize::from(u16::from_ne_bytes([len_0, len_1]));
        let value = list.get(ATTRIBUTE_HEADER_LEN..len)?;
        if u16::from_ne_bytes([kind_0, kind_1]) & libc::NLA_TYPE_MASK as u16 == wanted {
            return Some(value);
        }
        list = list.get(len.next_multiple_of(ALIGNMENT)..)?;
    }
}

pub(super) fn attribute_u32(list: &[u8], wanted: u16) -> Option<u32> {
    Some(u32::from_ne_bytes(attribute(list, wanted)?.try_into().ok()?))
}
