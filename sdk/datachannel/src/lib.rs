//! The native end of a WebRTC data channel.
