//! Black-box tests of the types that servers and nodes share.

mod join;
mod rules;
mod vectors;
mod wire;
