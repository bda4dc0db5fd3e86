//! Black-box tests of the agent: inputs and times in, outputs out.

mod access;
mod arbitrary;
mod clock;
mod cluster;
mod control;
mod early_join;
mod guess;
mod hub;
mod leases;
mod mapped;
mod meet;
mod membership;
mod offers;
mod outages;
mod power;
mod recovery;
mod relay;
mod rig;
mod roam;
mod servers;
mod stale_socket;
mod trust;
