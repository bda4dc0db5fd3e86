//! A trait for string arguments.

use std::ops::Deref;

/// A string argument, such as a `&str` or a `String`.
///
/// This trait is implemented for `str` and for every type that dereferences to it, directly or
/// indirectly. Unlike `AsRef<str>`, it covers everything that coerces to `&str`, such as
/// `&Arc<String>`.
pub trait Text {
    /// Copies the value into a new `String`.
    fn to_text(&self) -> String;
}

impl Text for str {
    fn to_text(&self) -> String {
        self.to_owned()
    }
}

impl<T: Deref<Target: Text>> Text for T {
    fn to_text(&self) -> String {
        T::Target::to_text(self)
    }
}
