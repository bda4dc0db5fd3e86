//! Shares the registration of a protocol between the endpoints of a node.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use meetpoint::{Node, Protocol};

use crate::failure::Failure;

/// The protocols that are in use, by name.
///
/// A protocol is also unregistered under this lock. With weak references, another thread could find
/// that the protocol is gone while its name is still taken.
#[derive(Debug, Default)]
pub(crate) struct Protocols(Mutex<BTreeMap<String, Arc<Protocol>>>);

impl Protocols {
    /// Returns a protocol, and registers it if necessary.
    pub(crate) fn get(self: &Arc<Self>, node: &Node, name: &str) -> Result<Arc<SharedProtocol>, Failure> {
        let mut protocols = self.lock();
        let protocol = match protocols.get(name) {
            Some(protocol) => Arc::clone(protocol),
            None => Arc::new(node.protocol(name)?),
        };
        protocols.insert(name.to_owned(), Arc::clone(&protocol));

        Ok(Arc::new(SharedProtocol { protocol, _cleanup: Cleanup(Arc::clone(self)) }))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Protocol>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps a protocol registered.
#[derive(Debug)]
pub(crate) struct SharedProtocol {
    protocol: Arc<Protocol>,
    /// This must be the last field, so that it is dropped after `protocol`.
    _cleanup: Cleanup,
}

impl Deref for SharedProtocol {
    type Target = Protocol;

    fn deref(&self) -> &Protocol {
        &self.protocol
    }
}

/// Unregisters the unused protocols when it is dropped.
#[derive(Debug)]
struct Cleanup(Arc<Protocols>);

impl Drop for Cleanup {
    fn drop(&mut self) {
        self.0.lock().retain(|_, protocol| Arc::strong_count(protocol) > 1);
    }
}
