//! Implements `meetpoint invite`, which prints the commands another machine needs to install
//! Meetpoint and log in.
//!
//! The printed commands contain a short-lived join token that is valid for two uses.
//! `meetpoint invite` spends the first use to join the cluster as a temporary node, then waits for
//! the invited machine to join with the same token. The `invitation` module implements the exchange
//! between the two nodes.
//!
//! Access rules could prevent the two nodes from connecting. If the cluster has rules, the invited
//! machine gets its token directly from the server instead (see `at_server`). The same fallback
//! applies if the caller isn't able to read the rules.

use std::time::Duration;

use meetpoint::{Builder, Node, StartError};
use meetpoint_proto::{JoinToken, TokenScope};
use meetpoint_server::invitation::{Lines, Shell};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::answer::parse;
use super::client::{Access, Client};
use super::show;
use super::tokens::{CreatedToken, tokens_path};
use crate::args::InviteArgs;
use crate::exit::{Failure, StopSignal};
use crate::invitation::{self, Invitee};
use crate::join;
use crate::log::target;
use crate::os::signals::{Hangups, Stop};
use crate::output;
use crate::output::qr;
use crate::terminal;

mod address;
mod at_server;

/// Timeout for the server to admit this command.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for joining by an outside address, which this machine may not be able to reach.
const OUTSIDE_JOIN_TIMEOUT: Duration = Duration::from_secs(4);
/// Uses of the invitation's token: this command, and the invited machine.
const INVITATION_USES: u32 = 2;

/// Invites one machine.
pub(crate) async fn invite(args: InviteArgs) -> Result<(), Failure> {
    let (mut stop, mut hangups) = (Stop::new()?, Hangups::new()?);
    let client = Client::new(&args.at.server, Access::Change)?;
    let url = match &args.url {
        Some(url) => url.clone(),
        None => address::best(&client, &args.at.cluster).await?,
    };
    let inviter = Inviter { client, args, url };
    let is_at_server = inviter.may_have_rules().await?;
    let (id, invitation) =
        if is_at_server { inviter.create_at_server().await? } else { inviter.create().await? };
    let stopped = async {
        tokio::select! {
            signal = stop.wait() => signal,
            // The terminal was closed.
            _ = hangups.next() => StopSignal::Terminate,
        }
    };
    let outcome = if is_at_server {
        inviter.in_time(inviter.watch(&invitation), stopped).await
    } else {
        inviter.receive(&invitation, stopped).await
    };
    let withdrawn = tokio::select! {
        withdrawn = inviter.revoke(&id) => withdrawn,
        _ = stop.wait() => Err(Failure::failed("interrupted")),
    };
    if let Err(error) = withdrawn {
        output::warn(format_args!(
            "failed to revoke the invitation: {}; it remains valid until it expires",
            error.message()
        ));
    }
    outcome
}

/// Creates the invitation, and admits the machine that uses it.
struct Inviter {
    client: Client,
    args: InviteArgs,
    /// The server's URL for the other machine.
    url: String,
}

impl Inviter {
    /// Creates the invitation, and returns it with its id. The machine's own token inherits its owner and tags.
    async fn create(&self) -> Result<(String, JoinToken), Failure> {
        let seconds = self.args.expires_in.as_secs().max(1);
        let body = json!({ "label": "invitation", "expires_in_s": seconds, "max_uses": INVITATION_USES });
        self.make_token(None, self.args.attributes.add_to(body)).await
    }

    /// Creates a token, and returns it with its id. With `invitation` it is the own token of the machine that has used that.
    async fn make_token(
        &self,
        invitation: Option<&JoinToken>,
        mut body: Value,
    ) -> Result<(String, JoinToken), Failure> {
        body["scope"] = json!(TokenScope::Node.as_str());
        let query =
            invitation.map(|invitation| format!("?invitation={}", invitation.id())).unwrap_or_default();
        let made = self.client.post(&(tokens_path(&self.args.at.cluster) + &query), &body).await?;
        let made: CreatedToken = parse(&made)?;
        let token = made.secret.parse().map_err(Failure::failed)?;
        Ok((made.token.id, token))
    }

    async fn revoke(&self, id: &str) -> Result<(), Failure> {
        self.client.delete(&format!("{}/{id}", tokens_path(&self.args.at.cluster))).await
    }

    /// Waits for the machine that uses the invitation, and admits it.
    async fn receive(
        &self,
        invitation: &JoinToken,
        stopped: impl Future<Output = StopSignal>,
    ) -> Result<(), Failure> {
        let (node, invitee) = self.in_time(Box::pin(self.show_and_wait(invitation)), stopped).await?;
        // Admitting takes seconds at most, and is not interrupted: the machine would not know whether it can join.
        let admitted = self.admit(invitee, invitation).await;
        node.leave().await;
        admitted
    }

    /// Waits for the machine's arrival until the invitation expires, or the command is stopped.
    async fn in_time<T>(
        &self,
        arrival: impl Future<Output = Result<T, Failure>>,
        stopped: impl Future<Output = StopSignal>,
    ) -> Result<T, Failure> {
        tokio::select! {
            arrived = arrival => arrived,
            () = sleep(self.args.expires_in) => {
                Err(Failure::failed("the invitation expired before it was used; run `meetpoint invite` again"))
            }
            signal = stopped => Err(Failure::stopped(signal, "interrupted; invitation canceled")),
        }
    }

    async fn show_lines(&self, invitation: &JoinToken) -> Result<(), Failure> {
        let server = address::with_pin(&self.client, &self.url, invitation).await?;
        let offers = self.args.offers.iter().map(ToString::to_string).collect();
        self.print(&Lines::new(server, invitation, &self.args.at.cluster, offers))
    }

    async fn show_and_wait(&self, invitation: &JoinToken) -> Result<(Node, Invitee), Failure> {
        let node = self.join(invitation).await?;
        let protocol = node.protocol(invitation::PROTOCOL).map_err(Failure::failed)?;
        self.show_lines(invitation).await?;
        tokio::select! {
            Some(invitee) = invitation::next_invitee(&node, &protocol, invitation) => Ok((node, invitee)),
            failure = join::ended(node.events(), |_| ()) => Err(failure),
        }
    }

    /// Joins by the URL that the other machine uses, so that peers see a public address of this node. Behind some routers that does not
    /// work; then a local address is used.
    async fn join(&self, invitation: &JoinToken) -> Result<Node, Failure> {
        let by = |url: &str, join_timeout| {
            let builder = Builder::default().server(url).insecure_http(self.args.at.server.insecure_http);
            let builder = builder.cluster(&self.args.at.cluster).name(invitation::host_name(invitation));
            builder.join_token(invitation.reveal()).give_up_after(join_timeout).start()
        };
        let mut joined = by(&self.url, OUTSIDE_JOIN_TIMEOUT).await;
        if let Err(StartError::NoServer { .. }) = joined
            && let Some(near) = address::near(&self.client).await
        {
            tracing::warn!(
                target: target::INVITE,
                url = self.url,
                "this machine cannot reach the server at the invitation URL; the invited machine \
                 may need to connect through the server's relay (see `meetpoint seeds put --relay`)"
            );
            joined = by(&near, JOIN_TIMEOUT).await;
        }
        joined.map_err(join::refused)
    }

    /// Prints the invitation. The line to type comes last, because it has to be on the screen while this command waits.
    fn print(&self, lines: &Lines) -> Result<(), Failure> {
        if self.args.at.server.json {
            return output::print(json!({
                "command": lines.whole_login(),
                "install": lines.install(Shell::Sh).text(),
                "install_powershell": lines.install(Shell::Powershell).text(),
            }));
        }
        let columns = terminal::size().map_or(usize::MAX, |(_, columns)| columns);
        let line = self.args.install.map_or_else(|| lines.login(), |shell| lines.install(shell));
        let until = spoken(self.args.expires_in);
        let mut explanation = format!(
            "run this command on the other machine.\n\
             Keep this terminal open. The invitation works once and expires in {until}."
        );
        if self.args.install.is_none() {
            let [sh, powershell] =
                [Shell::Sh, Shell::Powershell].map(|shell| lines.install(shell).wrapped(columns));
            explanation = format!(
                "run one of these commands on the other machine.\n\
                 Keep this terminal open. The invitation works once and expires in {until}.\n\n\
                 Linux and macOS:\n\
                 {sh}\n\n\
                 Windows (PowerShell):\n\
                 {powershell}\n\n\
                 If Meetpoint is already installed:"
            );
        }
        let shown = line.wrapped(columns);
        let below_code = format!("meetpoint: {explanation}\n{shown}");
        if let Some(code) = qr::draw(&line.text()).filter(|code| self.args.qr || fits(code, &below_code)) {
            output::print(code.trim_end())?;
        }
        output::warn(explanation);
        output::print(shown)
    }

    /// Makes the machine's own token, and gives it to the machine.
    async fn admit(&self, invitee: Invitee, invitation: &JoinToken) -> Result<(), Failure> {
        let machine = invitee.machine.clone();
        let (id, token) = self.make_token(Some(invitation), json!({ "label": machine.as_str() })).await?;
        if let Err(error) = invitee.give(invitation, token.reveal()).await {
            self.revoke(&id).await?;
            return Err(Failure::failed(format!(
                "failed to send {machine} its join token: {error}; run `meetpoint invite` again"
            )));
        }
        self.report(machine.as_str(), &id)
    }

    /// Prints which machine has joined, and the id of its token.
    fn report(&self, machine: &str, id: &str) -> Result<(), Failure> {
        let cluster = &self.args.at.cluster;
        let joined = format!("{machine} joined cluster {cluster} with token {id}");
        if self.args.install.is_some() && !self.args.at.server.json {
            // A shell may read standard output.
            output::warn(joined);
            return Ok(());
        }
        show(&self.args.at.server, &json!({ "machine": machine, "token": id }), || joined)
    }
}

/// Whether the terminal has room for the code, and below it for the text and the cursor.
fn fits(code: &str, text: &str) -> bool {
    let Some((rows, columns)) = terminal::size() else { return false };
    let (height, width) = qr::size(code);
    let lines: usize = text.lines().map(|line| line.len().div_ceil(columns).max(1)).sum();
    terminal::has_escape_codes() && width <= columns && height + lines < rows
}

fn spoken(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 60 == 0 => format!("{} min", seconds / 60),
        seconds => format!("{seconds} s"),
    }
}
