//! The list of services that a node offers to its peers.
//!
//! A node reports this list to its server, which displays it to the operator.

use serde::{Deserialize, Serialize};

use crate::name::NodeName;

/// The maximum number of offers that the server lists for a node.
pub const MAX_OFFERS: usize = 64;
/// The maximum number of users that the server lists across all offers of a node.
///
/// A message that reaches this limit is about 20 KiB.
pub const MAX_OFFER_USERS: usize = 128;

/// A service that a node offers to other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The name of the offer. It must follow the same rules as a node name.
    pub name: String,
    /// The names of the nodes that are currently using the offer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub used_by: Vec<String>,
}

impl Offer {
    /// Removes invalid names from `offers`, and truncates the list to the server's limits.
    ///
    /// At most [`MAX_OFFERS`] offers are kept, with a total of at most [`MAX_OFFER_USERS`] users.
    pub fn limit(offers: &mut Vec<Self>) {
        let is_name = |text: &String| text.parse::<NodeName>().is_ok();
        offers.retain(|offer| is_name(&offer.name));
        offers.truncate(MAX_OFFERS);
        let mut left = MAX_OFFER_USERS;
        for offer in offers {
            offer.used_by.retain(is_name);
            offer.used_by.truncate(left);
            left -= offer.used_by.len();
        }
    }
}
