//! The modules of the npm package.
