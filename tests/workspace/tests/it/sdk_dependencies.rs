//! The number of crates that the SDK adds to a program.

use meetpoint_test_support::dependencies::{MAX_SDK_CRATES, SDK_FEATURES, sdk_crates};

use crate::repository;

#[test]
fn the_sdk_stays_small() {
    let [most_by_default, most_with_all] = MAX_SDK_CRATES;
    let default = sdk_crates(repository(), &[]);
    println!("{} crates by default, at most {most_by_default}", default.len());
    for feature in SDK_FEATURES {
        let with = sdk_crates(repository(), &["--features", feature]);
        println!("{} more with {feature}", with.difference(&default).count());
    }
    let all = sdk_crates(repository(), &["--all-features"]);
    println!("{} crates with all features, at most {most_with_all}", all.len());
    assert!(default.len() <= most_by_default, "{default:#?}");
    assert!(all.len() <= most_with_all, "{all:#?}");
    assert!(default.is_subset(&all), "a feature takes nothing away");
}
