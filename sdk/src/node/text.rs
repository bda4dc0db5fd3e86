//! Text arguments.

use std::ops::Deref;

/// A `String`, a `&str`, or anything else that dereferences to `str`. Unlike `AsRef<str>`, this includes all that coerces to `&str`, such as
/// `&Arc<String>`.
pub trait Text {
    /// A copy of the text.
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
