//! Creates and monitors invitations that are redeemed directly with the server.
//!
//! Normally, the invited machine gets its token by connecting to a temporary node run by
//! `meetpoint invite`. Access rules could block that connection, so clusters with rules use this
//! module instead. It is also the fallback when the caller isn't able to check whether the cluster
//! has rules.

use std::time::Duration;

use meetpoint_proto::JoinToken;
use serde::Deserialize;
use serde_json::json;
use tokio::time::sleep;

use super::Inviter;
use crate::commands::operator::answer::parse;
use crate::commands::operator::cluster_path;
use crate::exit::Failure;

/// How often the invitation is read: no event reports its use.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct CreatedInvitation {
    secret: String,
}

#[derive(Deserialize)]
struct Invitation {
    state: String,
    machine: Option<String>,
    join_token: Option<String>,
}

impl Inviter {
    pub(super) async fn may_have_rules(&self) -> Result<bool, Failure> {
        match self.client.find(&cluster_path(&self.args.at, "rules")).await {
            Ok(rules) => Ok(rules.is_some()),
            Err(failure) if failure.is_temporary() => Err(failure),
            // A token with only the scope `invite` can't read the rules.
            Err(_) => Ok(true),
        }
    }

    /// Creates the invitation, and returns it with its id.
    pub(super) async fn create_at_server(&self) -> Result<(String, JoinToken), Failure> {
        let body = json!({ "url": self.url, "expires_in_s": self.args.expires_in.as_secs().max(1) });
        let path = cluster_path(&self.args.at, "invitations");
        let made: CreatedInvitation =
            parse(&self.client.post(&path, &self.args.attributes.add_to(body)).await?)?;
        let token: JoinToken = made.secret.parse().map_err(Failure::failed)?;
        Ok((token.id().to_string(), token))
    }

    /// Prints the invitation, and waits until a machine has used it.
    pub(super) async fn watch(&self, invitation: &JoinToken) -> Result<(), Failure> {
        self.show_lines(invitation).await?;
        let path = cluster_path(&self.args.at, &format!("invitations/{}", invitation.id()));
        loop {
            sleep(POLL_INTERVAL).await;
            let answer = match self.client.get(&path).await {
                Err(failure) if failure.is_temporary() => continue,
                answer => answer?,
            };
            let Invitation { state, machine, join_token } = parse(&answer)?;
            if let Some((machine, id)) = machine.zip(join_token) {
                return self.report(&machine, &id);
            }
            if state != "open" {
                return Err(Failure::failed(format!(
                    "the invitation is no longer valid ({state}); run `meetpoint invite` again"
                )));
            }
        }
    }
}
