//! An in-process Meetpoint server for testing programs that use the SDK.
//!
//! Add this crate to your `[dev-dependencies]`, and start a [`TestServer`] in each test. It only
//! uses free ports on the loopback interface, so tests can run in parallel.
//!
//! ```
//! use meetpoint_testing::TestServer;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = TestServer::start()?;
//! let alice = server.node("alice").await?;
//! let bob = server.node("bob").await?;
//!
//! let listener = bob.listen("mail")?;
//! let _outgoing = alice.dial("bob", "mail").await?;
//! let (_incoming, peer) = listener.accept().await?;
//! assert_eq!(peer.name, "alice");
//! # Ok(())
//! # }
//! ```

mod error;
mod link;
mod options;
mod server_thread;
mod test_server;

pub use error::Error;
pub use options::Options;
pub use test_server::TestServer;
