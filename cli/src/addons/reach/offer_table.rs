//! The offers of a machine, with their access rules and current users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meetpoint::Offer;
use meetpoint_proto::name::is_same_name;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::files::{Inbox, Sender};
use super::offer_user::{INBOX, OfferUser};
use super::wire::{Cause, ExitError};
use crate::args::{self, Address, Allowed, Network, UpArgs};
use crate::exit::Failure;
use crate::terminal;

/// Most streams that are served concurrently, for all nodes together.
const MAX_USES: usize = 1_024;
/// Most streams to the internet among these, so that browsers leave room for the other offers.
const MAX_EXIT_USES: usize = 768;

#[derive(Debug, Clone)]
struct Offered {
    address: Address,
    /// The names and ids of the allowed nodes; empty if all are allowed.
    allowed: BTreeSet<String>,
}

/// The offers by their names.
type Offers = BTreeMap<String, Offered>;

impl Offered {
    /// Whether a node may use this offer, which has this name. Both the cluster's rules and `--allow` have to agree.
    fn is_for(&self, name: &str, user: &OfferUser) -> bool {
        user.may_use(name) && (self.allowed.is_empty() || user.is_in(&self.allowed))
    }

    /// Whether this offer is at this port.
    fn is_at(&self, port: &str) -> bool {
        matches!(&self.address, Address::Tcp(address) if address.rsplit_once(':').is_some_and(|(_, own)| own == port))
    }
}

/// The offers of this machine, and their uses.
pub(super) struct OfferTable {
    /// The machine's name, which the operator may change.
    name: Mutex<String>,
    inbox: Option<Inbox>,
    /// The nodes whose files are accepted. Files of others need the user's consent.
    accepted: BTreeSet<String>,
    offers: Mutex<Offers>,
    /// The offer and the node of each open stream.
    uses: Mutex<Vec<(String, String)>>,
    /// Notified when the offers or the uses have changed.
    changed: Notify,
}

fn remove(offers: &mut Offers, name: &str) -> Option<Offered> {
    let known = offers.keys().find(|known| is_same_name(known, name)).cloned();
    offers.remove(&known?)
}

/// Adds offers, or changes their addresses. An existing offer keeps its allowed nodes, unless new ones are given.
fn add(offers: &mut Offers, added: &[args::Offer], allowed: &[Allowed]) -> Result<(), String> {
    for offer in added {
        let is_told = allowed.iter().any(|new| is_same_name(&new.offer, &offer.name));
        let former = remove(offers, &offer.name).filter(|_| !is_told);
        let allowed = former.map(|former| former.allowed).unwrap_or_default();
        offers.insert(offer.name.clone(), Offered { address: offer.address.clone(), allowed });
    }
    for allowed in allowed {
        let mut named = offers.iter_mut().filter(|(name, _)| is_same_name(name, &allowed.offer));
        let offer = named.next().map(|(_, offer)| offer);
        let unknown = || format!("--allow: this machine does not offer {}", allowed.offer);
        offer.ok_or_else(unknown)?.allowed.insert(allowed.node.clone());
    }
    if network(offers, Network::Lan).is_some() && network(offers, Network::Internet).is_none() {
        return Err("`lan` requires `internet`; offer both or remove both".to_owned());
    }
    Ok(())
}

/// The offer of a network. A port that has the network's name is none.
fn network(offers: &Offers, network: Network) -> Option<&Offered> {
    offers.get(network.name()).filter(|offered| offered.address == Address::Network(network))
}

/// The record of one stream from a node to an offer. Dropping this removes it.
pub(super) struct UseGuard {
    table: Arc<OfferTable>,
    of: (String, String),
    /// The offers that the rules have to allow as long as the stream lasts.
    pub(super) offers: Vec<String>,
}

impl Drop for UseGuard {
    fn drop(&mut self) {
        let mut uses = self.table.uses.lock();
        if let Some(at) = uses.iter().position(|other| *other == self.of) {
            uses.swap_remove(at);
        }
        self.table.changed.notify_one();
    }
}

impl OfferTable {
    pub(super) fn new(args: &UpArgs) -> Result<Self, Failure> {
        let is_twice = |(at, offer): &(usize, &args::Offer)| {
            args.offers[..*at].iter().any(|other| is_same_name(&other.name, &offer.name))
        };
        if let Some((_, twice)) = args.offers.iter().enumerate().find(is_twice) {
            return Err(Failure::usage(format!("--offer: duplicate service name {}", twice.name)));
        }
        let mut offers = Offers::new();
        add(&mut offers, &args.offers, &args.allowed).map_err(Failure::usage)?;
        let inbox = args.inbox.clone().map(|folder| Inbox { folder, replaces: args.force });
        if inbox.is_some() && args.accepted.is_empty() && (args.install || !terminal::can_ask()) {
            return Err(Failure::usage(
                "--inbox: cannot prompt for incoming files without a terminal; list the allowed \
                 senders with --accept-from",
            ));
        }
        let accepted = args.accepted.iter().cloned().collect();
        Ok(Self {
            name: Mutex::new(args.name().to_owned()),
            inbox,
            accepted,
            offers: Mutex::new(offers),
            uses: Mutex::default(),
            changed: Notify::new(),
        })
    }

    pub(super) fn name(&self) -> String {
        self.name.lock().clone()
    }

    /// Sets the machine's name, and returns whether that was another one.
    pub(super) fn set_name(&self, name: &str) -> bool {
        std::mem::replace(&mut *self.name.lock(), name.to_owned()) != name
    }

    pub(super) fn summary(&self) -> String {
        let inbox = self.inbox.is_some().then_some("an inbox");
        let offers = self.offers.lock();
        let offers: Vec<&str> = offers.keys().map(String::as_str).chain(inbox).collect();
        let offers = if offers.is_empty() { "nothing".to_owned() } else { offers.join(", ") };
        format!("{} offers {offers}", self.name())
    }

    /// Withdraws offers and adds others, atomically. Open connections continue.
    pub(super) fn change(
        &self,
        removed: &[String],
        added: &[args::Offer],
        allowed: &[Allowed],
    ) -> Result<(), String> {
        let mut offers = self.offers.lock().clone();
        for name in removed {
            remove(&mut offers, name).ok_or_else(|| format!("{} has no offer named {name}", self.name()))?;
        }
        add(&mut offers, added, allowed)?;
        *self.offers.lock() = offers;
        self.changed.notify_one();
        Ok(())
    }

    /// The address of an offer.
    pub(super) fn address(&self, offer: &str) -> Option<Address> {
        self.offers
            .lock()
            .iter()
            .find(|(name, _)| is_same_name(name, offer))
            .map(|(_, offered)| offered.address.clone())
    }

    /// The flags of `meetpoint up` that reproduce the current offers.
    pub(super) fn flags(&self) -> (Vec<args::Offer>, Vec<Allowed>) {
        let (mut offers, mut allowed) = (Vec::new(), Vec::new());
        for (name, offered) in &*self.offers.lock() {
            offers.push(args::Offer { name: name.clone(), address: offered.address.clone() });
            let nodes = offered.allowed.iter().cloned();
            allowed.extend(nodes.map(|node| Allowed { offer: name.clone(), node }));
        }
        (offers, allowed)
    }

    /// Returns when the offers or the uses have changed since the previous call.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// All offers, with their current users.
    pub(super) fn offers(&self) -> Vec<Offer> {
        self.view(|_, _| true)
    }

    /// The offers that a node may use. Under access rules they name no other users, who may be strangers to it.
    pub(super) fn offers_for(&self, user: &OfferUser, is_restricted: bool) -> Vec<Offer> {
        let mut offers = self.view(|name, offered| offered.is_for(name, user));
        for offer in &mut offers {
            offer.used_by.retain(|name| !is_restricted || *name == user.name);
        }
        offers
    }

    fn view(&self, is_shown: impl Fn(&str, &Offered) -> bool) -> Vec<Offer> {
        let uses: BTreeSet<(String, String)> = self.uses.lock().iter().cloned().collect();
        let users = |name: &String| {
            uses.iter().filter(|(used, _)| used == name).map(|(_, user)| user.clone()).collect()
        };
        let offers = self.offers.lock();
        let shown = offers.iter().filter(|(name, offered)| is_shown(name, offered));
        shown.map(|(name, _)| Offer { name: name.clone(), used_by: users(name) }).collect()
    }

    /// The inbox for a node's files, if they are accepted or the user can be asked.
    pub(super) fn inbox_for(&self, user: &OfferUser) -> Result<(Inbox, Sender), String> {
        let name = self.name();
        let sender = &user.name;
        if !user.may_use(INBOX) {
            return Err(format!(
                "the access rules do not allow {sender} to send files to {name}; ask the operator \
                 to add a rule that grants offer:{INBOX}"
            ));
        }
        let is_accepted = user.is_in(&self.accepted);
        let inbox = self.inbox.clone().filter(|_| is_accepted || terminal::can_ask());
        let inbox = inbox.ok_or_else(|| {
            format!(
                "{name} does not accept files from {sender}; start `meetpoint up` on that machine \
                 with --inbox and --accept-from"
            )
        })?;
        Ok((inbox, if is_accepted { Sender::Accepted } else { Sender::Asking(sender.clone()) }))
    }

    /// Finds an offer for a node that wants to use it now.
    pub(super) fn take(
        self: &Arc<Self>,
        user: &OfferUser,
        offer: &str,
    ) -> Result<(UseGuard, Address), String> {
        let name = self.name();
        let user_name = &user.name;
        let offers = self.offers.lock();
        let allowed = || offers.iter().filter(|(known, offered)| offered.is_for(known, user));
        let named = allowed().find(|(known, _)| is_same_name(known, offer));
        let found = named.or_else(|| allowed().find(|(_, offered)| offered.is_at(offer)));
        let Some((offer, offered)) = found else {
            let known: Vec<&str> = allowed().map(|(known, _)| known.as_str()).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            return Err(format!("{name} does not offer {offer} to {user_name} (available offers: {known})"));
        };
        let of = (offer.clone(), user_name.clone());
        let in_use = {
            let mut uses = self.uses.lock();
            if uses.len() >= MAX_USES {
                return Err(format!("{name} has reached its limit of {MAX_USES} connections"));
            }
            uses.push(of.clone());
            self.changed.notify_one();
            UseGuard { table: self.clone(), of, offers: vec![offer.clone()] }
        };
        tracing::info!(node = user_name, offer, "offer in use");
        Ok((in_use, offered.address.clone()))
    }

    /// The widest network that a node may reach through this machine.
    pub(super) fn may_exit(&self, user: &OfferUser) -> Result<Network, ExitError> {
        let offers = self.offers.lock();
        let has =
            |kind: Network| network(&offers, kind).is_some_and(|offered| offered.is_for(kind.name(), user));
        if !has(Network::Internet) {
            let name = self.name();
            let user_name = &user.name;
            return Err(Cause::NotAllowed.because(format!(
                "{name} does not offer internet access to {user_name}; to grant access, run \
                 `meetpoint offer internet --allow internet=NODE` on {name}"
            )));
        }
        Ok(if has(Network::Lan) { Network::Lan } else { Network::Internet })
    }

    /// [`Self::may_exit`], for a node that wants a connection now.
    pub(super) fn take_exit(self: &Arc<Self>, user: &OfferUser) -> Result<(UseGuard, Network), ExitError> {
        let widest = self.may_exit(user)?;
        let of = (Network::Internet.name().to_owned(), user.name.clone());
        let mut uses = self.uses.lock();
        if uses.len() >= MAX_USES || uses.iter().filter(|(offer, _)| *offer == of.0).count() >= MAX_EXIT_USES
        {
            return Err(Cause::Busy.because(format!(
                "{} has reached its connection limit ({} open)",
                self.name(),
                uses.len()
            )));
        }
        // Report only a node's first use of an offer: one web page may open a hundred connections.
        if !uses.contains(&of) {
            tracing::info!(node = of.1, offer = of.0, "offer in use");
            self.changed.notify_one();
        }
        uses.push(of.clone());
        let offers = vec![of.0.clone(), widest.name().to_owned()];
        Ok((UseGuard { table: self.clone(), of, offers }, widest))
    }
}
