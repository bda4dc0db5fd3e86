//! Types of the second release keep the auto traits that they had. This compiles only while they do.

use std::panic::{RefUnwindSafe, UnwindSafe};

use meetpoint::sources::{Consul, Etcd};
use meetpoint_cluster::{Mailbox, Streams};

const fn is_unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}

const _: () = {
    is_unwind_safe::<Consul>();
    is_unwind_safe::<Etcd>();
    is_unwind_safe::<Mailbox>();
    is_unwind_safe::<Streams>();
};
