//! A member's certificate and the progress of its renewal.

use meetpoint_proto::Capability;
use meetpoint_proto::wire::CertificateText;

/// The current membership certificate of a session. At most one renewal is in flight at a time.
#[derive(Debug)]
pub(crate) struct MemberCertificate {
    text: CertificateText,
    capabilities: Vec<Capability>,
    is_renewing: bool,
    is_outdated: bool,
}

impl MemberCertificate {
    pub(crate) fn new(text: CertificateText, capabilities: Vec<Capability>) -> Self {
        Self { text, capabilities, is_renewing: false, is_outdated: false }
    }

    pub(crate) fn text(&self) -> &CertificateText {
        &self.text
    }

    pub(crate) fn not_after_unix_s(&self) -> u64 {
        self.text.not_after_unix_s
    }

    /// Returns the capabilities that each renewed certificate must include.
    pub(crate) fn capabilities(&self) -> &[Capability] {
        &self.capabilities
    }

    /// Returns whether a renewal request to the registry is in flight.
    pub(crate) fn is_renewing(&self) -> bool {
        self.is_renewing
    }

    /// Returns whether the wall clock has jumped since the certificate was issued.
    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    pub(crate) fn begin_renewal(&mut self) {
        self.is_renewing = true;
    }

    pub(crate) fn cancel_renewal(&mut self) {
        self.is_renewing = false;
    }

    pub(crate) fn complete_renewal(&mut self, text: CertificateText) {
        self.text = text;
        self.is_renewing = false;
        self.is_outdated = false;
    }

    /// Records a jump of the wall clock. A renewal that is in flight still uses the old time, so it
    /// no longer counts.
    pub(crate) fn note_clock_jump(&mut self) {
        self.is_outdated = true;
        self.is_renewing = false;
    }
}
