//! A node's offers to others, as it reports them to its server for the operator.

use serde::{Deserialize, Serialize};

use crate::name::NodeName;

/// Offers that a server shows of a node.
pub const MAX_OFFERS: usize = 64;
/// Users that a server shows of all these offers together. Such a message has some 20 KiB.
pub const MAX_OFFER_USERS: usize = 128;

/// Something that other nodes can use at a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The offer's name. Such names have the form of node names.
    pub name: String,
    /// The names of the nodes that use the offer now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub used_by: Vec<String>,
}

impl Offer {
    /// Drops invalid names, and the entries beyond [`MAX_OFFERS`] or [`MAX_OFFER_USERS`].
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
