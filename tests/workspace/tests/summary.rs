//! Ends the output of `cargo test-core` with the suites that it does not include.

fn main() {
    println!(
        "
These were the tests of the core. The following suites were not run:

  cargo test         the add-ons, the kernel relay, the documentation and the other loopback tests
  tests/run --all    the above, the lints, all simulator seeds, the NAT lab, browsers, Docker,
                     Python, C and JavaScript (requires root on Linux)
"
    );
}
