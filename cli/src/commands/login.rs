//! Implements `meetpoint login`, which saves the cluster settings and this machine's node name so
//! you don't have to pass them to every command.

use std::io::{self, BufRead};
use std::time::Duration;

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::text::trim;
use meetpoint_proto::token::{JoinToken, MAX_GIVEN_LEN, MINTED_TEXT_LEN, PREFIX};

use crate::args::{CredentialArgs, JoinArgs, LoginArgs};
use crate::exit::Failure;
use crate::invitation;
use crate::join;
use crate::join::own_token;
use crate::join::stored_login::{self, Login};
use crate::os::config_dir;
use crate::os::hostname::machine_name;
use crate::os::signals::Stop;
use crate::output;
use crate::terminal::NoEchoGuard;

/// Timeout for the server to admit the node that tries the login.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
const UNCHANGED: &str = "this machine is already logged in to this server; keeping the existing login";

/// Joins once, and stores the settings if that succeeds.
pub(crate) async fn login(args: LoginArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    tokio::select! {
        outcome = run(args) => outcome,
        signal = stop.wait() => Err(Failure::stopped(signal, "interrupted")),
    }
}

async fn run(args: LoginArgs) -> Result<(), Failure> {
    let file = stored_login::file().ok_or_else(config_dir::missing)?;
    let LoginArgs { right, server, invitation, flag, name } = args;
    let mut args = JoinArgs { rendezvous: vec![server], right };
    let former = former_login(&args, name.as_deref());
    let name = name.unwrap_or_else(machine_name);
    let mut invitation = invitation.or(flag);
    if invitation.is_none() && args.right.join_token.is_none() {
        let in_file = join::token_of(&args.right.join_token_file)?;
        let token = match in_file {
            Some(token) => token,
            None => ask_for_token().await?,
        };
        invitation = invitation::of_server(&args, &token).await;
        args.right.join_token = Some(token).filter(|token| !token.is_empty());
    }
    let invitation = match invitation {
        Some(typed) => Some(typed.token(&args).await?),
        None => None,
    };
    if let Some(invitation) = &invitation {
        args.right.join_token = Some(invitation.reveal().to_owned());
    }
    let given = args.right.join_token.as_deref().and_then(|token| token.parse::<JoinToken>().ok());
    let given = given.map(|token| token.id().to_string());
    // A second exchange would fail, or wait for another approval.
    let is_repeated =
        given.is_some() && former.as_ref().is_some_and(|former| former.exchanged_token == given);
    if is_repeated && is_logged_in(&args).await? {
        return output::print(UNCHANGED);
    }
    let own = exchange(&args, invitation.as_ref(), &name).await;
    let is_used_up = invitation.is_some() && own.as_ref().is_err_and(Failure::is_rejection);
    if is_used_up && !is_repeated && former.is_some() && is_logged_in(&args).await? {
        return output::print(UNCHANGED);
    }
    let own = own?;
    let exchanged_token = given.filter(|_| own.is_some());
    args.right.join_token = own.or(args.right.join_token);
    let node = join::temporary(&args, "login", JOIN_TIMEOUT)?.start().await.map_err(join::refused)?;
    let (cluster, known_servers) = (node.cluster().to_owned(), node.known_servers());
    node.leave().await;
    let JoinArgs { rendezvous, right } = args;
    let login = Login {
        rendezvous,
        cluster: right.cluster.map(|_| cluster.clone()),
        join_token: right.join_token,
        fingerprints: right.fingerprints,
        insecure_http: right.insecure_http,
        name: Some(name.clone()),
        known_servers,
        exchanged_token,
    };
    stored_login::keep(&file, &login)
        .map_err(|error| Failure::failed(config_dir::unusable(&file, &error)))?;
    output::print(format_args!(
        "logged in to cluster {cluster} as {name}; settings saved to {}",
        file.display()
    ))
}

/// The machine's own token, if the given one is an invitation or needs approval.
async fn exchange(
    args: &JoinArgs,
    invitation: Option<&JoinToken>,
    name: &str,
) -> Result<Option<String>, Failure> {
    match (own_token::obtain(&join::resolve(args)?, name).await?, invitation) {
        (None, Some(invitation)) => invitation::accept(args, invitation, name).await.map(Some),
        (own, _) => Ok(own),
    }
}

/// The stored login, if it is for this server and cluster, and for this name if one is given. A damaged one counts as none.
fn former_login(args: &JoinArgs, name: Option<&str>) -> Option<Login> {
    let former = stored_login::remembered().ok()??;
    let clusters =
        [&former.cluster, &args.right.cluster].map(|cluster| cluster.as_deref().unwrap_or("default"));
    let has_name = name.is_none_or(|name| is_same_name(name, former.name.as_deref().unwrap_or_default()));
    (former.rendezvous == args.rendezvous && is_same_name(clusters[0], clusters[1]) && has_name)
        .then_some(former)
}

/// Whether the cluster still admits the stored login.
async fn is_logged_in(args: &JoinArgs) -> Result<bool, Failure> {
    let stored =
        JoinArgs { rendezvous: Vec::new(), right: CredentialArgs { join_token: None, ..args.right.clone() } };
    let Ok(node) = join::temporary(&stored, "login", JOIN_TIMEOUT)?.start().await else { return Ok(false) };
    node.leave().await;
    Ok(true)
}

/// Reads the token from standard input, so that it is on no command line.
async fn ask_for_token() -> Result<String, Failure> {
    // The prompt is also printed without a terminal: an open pipe would otherwise make the command wait silently.
    output::warn("Join token:");
    let hidden = NoEchoGuard::new();
    let is_hidden = hidden.is_some();
    let reading = tokio::task::spawn_blocking(move || {
        read_token(io::stdin().lock(), || {
            if is_hidden {
                output::warn("the token is incomplete; paste the rest, or press Enter to finish");
            }
        })
    });
    let read = reading.await.map_err(Failure::failed)?;
    read.map_err(|error| Failure::failed(format!("failed to read the join token from stdin: {error}")))
}

/// Reads a token from one line, or from several if it was copied with line breaks. `goes_on` is called before waiting for a further line.
fn read_token(mut from: impl BufRead, goes_on: impl Fn()) -> io::Result<String> {
    let mut token = String::new();
    loop {
        let mut line = String::new();
        let is_end = from.read_line(&mut line)? == 0 || trim(&line).is_empty();
        token.push_str(trim(&line));
        let is_part = token.to_ascii_lowercase().contains(PREFIX)
            && token.len() < MINTED_TEXT_LEN
            && token.parse::<JoinToken>().is_err();
        if is_end || !is_part || token.len() > MAX_GIVEN_LEN {
            return Ok(token);
        }
        goes_on();
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::id::Fingerprint;

    use super::*;

    #[test]
    fn a_token_is_read_to_its_end_and_no_further() {
        let token = JoinToken::mint([3; 16], Fingerprint::from_bytes([9; 32])).reveal().to_owned();
        let (head, tail) = token.split_at(80);
        for (typed, expect, left) in [
            (format!("{token}\nls\n"), &*token, "ls\n"),
            (format!("{head}\n{tail}\nls\n"), &token, "ls\n"),
            (format!("{}\n{}\n{tail}", &head[..40], &head[40..]), &token, ""),
            // An empty line ends the token.
            (format!("{head}\n\nls\n"), head, "ls\n"),
            ("an-operators-own-token\nls\n".to_owned(), "an-operators-own-token", "ls\n"),
            ("\nls\n".to_owned(), "", "ls\n"),
        ] {
            let mut from = typed.as_bytes();
            assert_eq!(read_token(&mut from, || ()).expect("text"), expect, "{typed:?}");
            assert!(from.starts_with(left.as_bytes()), "{typed:?}: {:?}", String::from_utf8_lossy(from));
        }
    }
}
