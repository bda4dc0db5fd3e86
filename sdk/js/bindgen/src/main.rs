//! Generates glue code.

fn main() {}
