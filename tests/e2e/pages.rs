//! Web pages as nodes: the npm package in real browsers, in the NAT lab.
//!
//! Browsers need a lot of CPU time, so most of these tests only run with
//! `tests/run --only browsers`.

/// Declares a test for each browser. With `default`, the one for Chromium is not ignored.
macro_rules! in_each_browser {
    ($test:ident) => {
        in_each_browser!(@ $test #[ignore = "tests/run --only browsers"]);
    };
    (default $test:ident) => {
        in_each_browser!(@ $test);
    };
    (@ $test:ident $(#[$attribute:meta])?) => {
        mod $test {
            use meetpoint_test_support::browser::Browser;

            #[test]
            $(#[$attribute])?
            fn chromium() {
                crate::pages::rig::run(module_path!(), Browser::Chromium, super::$test);
            }

            #[test]
            #[ignore = "tests/run --only browsers"]
            fn firefox() {
                crate::pages::rig::run(module_path!(), Browser::Firefox, super::$test);
            }
        }
    };
}

mod conformance;
mod data_channels;
mod dev_server;
mod example;
mod frameworks;
mod joining;
mod lifecycle;
mod outages;
mod package;
mod paths;
mod project;
mod rig;
mod trust;
