//! The native extension module of the `meetpoint` Python package.
//!
//! Reads, writes and other calls that are often ready return an operation, which Python polls on its
//! own thread (see `operation`). Other asynchronous functions run on the Tokio runtime and return an
//! `asyncio` future (see `futures`). Canceling that future cancels the work.
//!
//! Anything that is easier to do in Python, such as line reading, iteration and user documentation,
//! belongs in the Python code in `sdk/python/meetpoint`.

mod arrivals;
mod byte_stream;
mod channel;
mod close_reason;
#[cfg(feature = "cluster")]
mod cluster;
mod connection;
mod futures;
mod lease;
mod logs;
mod node;
mod operation;
mod passes;
mod python_thread;
mod reply;
mod room;
#[cfg(feature = "cluster")]
mod testing;

/// See the package's `_native.pyi`.
#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    #[pymodule_export]
    use crate::arrivals::Arrivals;
    #[pymodule_export]
    use crate::byte_stream::{ByteStream, Listener};
    #[pymodule_export]
    use crate::channel::Channel;
    #[pymodule_export]
    use crate::close_reason::is_transient_reason;
    #[cfg(feature = "cluster")]
    #[pymodule_export]
    use crate::cluster::{Cluster, MissedCount, start_member};
    #[pymodule_export]
    use crate::connection::{Connection, Receiver, Sender};
    #[pymodule_export]
    use crate::lease::Lease;
    #[pymodule_export]
    use crate::logs::{Job, Log};
    #[pymodule_export]
    use crate::node::{Endpoint, start};
    #[pymodule_export]
    use crate::operation::Operation;
    #[pymodule_export]
    use crate::passes::new_key;
    #[pymodule_export]
    use crate::python_thread::stop;
    #[pymodule_export]
    use crate::reply::Reply;
    #[pymodule_export]
    use crate::room::Room;
    #[cfg(feature = "cluster")]
    #[pymodule_export]
    use crate::testing::TestServer;

    #[pymodule_init]
    #[allow(clippy::unnecessary_wraps, reason = "PyO3 requires this signature")]
    fn init(_module: &pyo3::Bound<'_, pyo3::types::PyModule>) -> pyo3::PyResult<()> {
        meetpoint_bindings::print_warnings();
        Ok(())
    }
}
