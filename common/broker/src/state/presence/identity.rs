//! What a node has stated about its process and its network when it joined.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use meetpoint_proto::id::{InstanceId, ResumeToken};
use meetpoint_proto::wire::{CertificateText, Hello, PresenceRecord};
use meetpoint_proto::{NetworkType, addr};

/// The properties of a member that are fixed once its session has started.
#[derive(Debug)]
pub(crate) struct Identity {
    /// The node's protocol revision.
    revision: u16,
    /// Identifies the node's process. Older nodes do not send it.
    instance: Option<InstanceId>,
    /// The token with which the node's process reconnects.
    resume_token: Option<ResumeToken>,
    is_ephemeral: bool,
    declared: Option<NetworkType>,
    node_addr: Option<SocketAddr>,
    local_ip: IpAddr,
    page_ip: Option<IpAddr>,
    is_inside: bool,
    /// The source address of the control connection, if it is known.
    source: Option<IpAddr>,
}

/// The information that a node reports about its own network, as input for the admission table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claims {
    pub(crate) declared: Option<NetworkType>,
    pub(crate) node_addr: Option<SocketAddr>,
    pub(crate) local_ip: IpAddr,
    pub(crate) is_page: bool,
}

impl Identity {
    /// Creates the identity of a node that has completed the handshake from `source`.
    pub(crate) fn from_hello(hello: &Hello, source: IpAddr, new_token: Option<ResumeToken>) -> Self {
        Self {
            revision: hello.revision,
            instance: hello.instance,
            resume_token: new_token.or(hello.resume),
            is_ephemeral: hello.ephemeral,
            declared: hello.declared,
            node_addr: hello.node_addr,
            local_ip: hello.local_ip,
            page_ip: hello.page.then_some(source),
            is_inside: is_inside(hello.local_ip, source),
            source: Some(source),
        }
    }

    /// Creates the identity of a resumed session. `source` is `None` if its connection has closed.
    pub(crate) fn from_record(record: &PresenceRecord, source: Option<IpAddr>) -> Self {
        Self {
            revision: record.revision,
            instance: record.instance,
            resume_token: None,
            is_ephemeral: record.ephemeral,
            declared: record.declared,
            node_addr: record.node_addr,
            local_ip: record.local_ip,
            page_ip: if record.page { source } else { None },
            is_inside: source.is_some_and(|source| is_inside(record.local_ip, source)),
            source,
        }
    }

    /// Creates the identity of an introducer's guest, which sends no `hello`.
    pub(crate) fn guest(source: IpAddr) -> Self {
        Self {
            revision: 0,
            instance: None,
            resume_token: None,
            is_ephemeral: false,
            declared: None,
            node_addr: None,
            local_ip: source,
            page_ip: None,
            is_inside: false,
            source: None,
        }
    }

    /// Returns the record from which another broker can resume the session.
    pub(crate) fn to_record(&self, certificate: CertificateText, origin: Option<String>) -> PresenceRecord {
        PresenceRecord {
            certificate,
            revision: self.revision,
            instance: self.instance,
            ephemeral: self.is_ephemeral,
            declared: self.declared,
            node_addr: self.node_addr,
            local_ip: self.local_ip,
            page: self.page_ip.is_some(),
            origin,
        }
    }

    pub(crate) fn claims(&self) -> Claims {
        if self.page_ip.is_some() {
            return Claims::PAGE;
        }

        Claims { declared: self.declared, node_addr: self.node_addr, local_ip: self.local_ip, is_page: false }
    }

    /// Returns whether `hello` comes from the process that has this session.
    pub(crate) fn is_same_process(&self, hello: &Hello) -> bool {
        let is_same_instance = self.instance.is_some() && self.instance == hello.instance;
        is_same_instance || (self.resume_token.is_some() && self.resume_token == hello.resume)
    }

    /// Returns the public part of the instance ID: its first four bytes, which do not reveal the
    /// rest.
    pub(crate) fn process_number(&self) -> Option<u32> {
        let bytes = self.instance.as_ref()?.as_bytes().iter().take(size_of::<u32>());
        Some(bytes.fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    /// Records that the node has joined with a pass, which always makes it ephemeral.
    pub(crate) fn note_pass(&mut self) {
        self.is_ephemeral = true;
    }

    pub(crate) fn revision(&self) -> u16 {
        self.revision
    }

    pub(crate) fn instance(&self) -> Option<InstanceId> {
        self.instance
    }

    pub(crate) fn is_ephemeral(&self) -> bool {
        self.is_ephemeral
    }

    /// Returns the address that the user has configured with `--node-addr`.
    pub(crate) fn node_addr(&self) -> Option<SocketAddr> {
        self.node_addr
    }

    pub(crate) fn local_ip(&self) -> IpAddr {
        self.local_ip
    }

    /// Returns the source address of the control connection if the node is a page.
    pub(crate) fn page_ip(&self) -> Option<IpAddr> {
        self.page_ip
    }

    /// Returns whether the node is in the server's private network, which is the case if it has
    /// connected from its own private address.
    pub(crate) fn is_inside(&self) -> bool {
        self.is_inside
    }

    /// Returns whether a private cluster would admit the node, although a NAT may be in between.
    pub(crate) fn has_private_source(&self) -> bool {
        self.source.is_some_and(|source| !addr::is_public(source))
    }

    /// Returns the source address of the control connection if it is public.
    pub(crate) fn public_source(&self) -> Option<IpAddr> {
        self.source.filter(|source| addr::is_public(*source))
    }
}

impl Claims {
    /// A page is evaluated like a node behind a NAT, regardless of what else it reports.
    const PAGE: Self =
        Self { declared: None, node_addr: None, local_ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED), is_page: true };
}

impl From<&Hello> for Claims {
    fn from(hello: &Hello) -> Self {
        if hello.page {
            return Self::PAGE;
        }

        Self {
            declared: hello.declared,
            node_addr: hello.node_addr,
            local_ip: hello.local_ip,
            is_page: false,
        }
    }
}

fn is_inside(local_ip: IpAddr, source: IpAddr) -> bool {
    !addr::is_public(local_ip) && source == local_ip
}
