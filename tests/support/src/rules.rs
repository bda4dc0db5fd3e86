//! Access rules and tagged join tokens of a server on loopback.

use serde_json::{Value, json};

use crate::binary::Server;

impl Server {
    /// A join token whose nodes get this tag.
    pub fn token_with_tag(&self, tag: &str) -> String {
        let body = json!({"tags": [tag]}).to_string();
        let (status, token) = self.operate_here("POST", "/v1/clusters/default/join-tokens", &body);
        token["secret"].as_str().unwrap_or_else(|| panic!("{status}: {token}")).to_owned()
    }

    /// Replaces the list of rules.
    pub fn set_rules(&self, rules: &Value) {
        let body = json!({"rules": rules}).to_string();
        let (status, answer) = self.operate_here("PUT", "/v1/clusters/default/rules", &body);
        assert!(status < 300, "{status}: {answer}");
    }
}
