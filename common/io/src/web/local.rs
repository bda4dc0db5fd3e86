//! Lets Tokio's tasks own values that are not `Send`, such as JavaScript callbacks.
//!
//! The values stay in a thread-local table, and tasks only hold their keys. This needs no unsafe
//! code, and always works because the module has a single thread.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::rc::Rc;

thread_local! {
    /// The values, by the address of their allocation.
    static VALUES: RefCell<BTreeMap<usize, Rc<dyn Any>>> = RefCell::default();
}

/// Owns a value of any type, and is `Send` and `Sync`.
pub struct Local<T> {
    key: usize,
    value: PhantomData<fn() -> T>,
}

impl<T: 'static> Local<T> {
    /// Takes ownership of `value`.
    pub fn new(value: T) -> Self {
        let value = Rc::new(value);
        let key = Rc::as_ptr(&value).addr();

        VALUES.with_borrow_mut(|values| values.insert(key, value));
        Self { key, value: PhantomData }
    }

    /// Calls `use_value` with the value. Calls may be nested.
    pub fn with<R>(&self, use_value: impl FnOnce(&T) -> R) -> R {
        let value = VALUES.with_borrow(|values| Rc::clone(&values[&self.key]));
        use_value(value.downcast_ref().expect("the value was stored with this type"))
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        // The value may own another `Local`, so it is dropped after the table has been released.
        let _value = VALUES.with_borrow_mut(|values| values.remove(&self.key));
    }
}

impl<T> fmt::Debug for Local<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Local").finish_non_exhaustive()
    }
}

/// Wraps a future that is not `Send`, so that it can be spawned.
pub fn local<F: Future + 'static>(future: F) -> impl Future<Output = F::Output> + Send + Sync {
    let future = Local::new(RefCell::new(Box::pin(future)));
    poll_fn(move |cx| future.with(|future| future.borrow_mut().as_mut().poll(cx)))
}
