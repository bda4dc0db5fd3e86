//! Tests in virtual time: without sockets or privileges. See [`meetpoint_sim`].

mod clock;
mod detours;
mod forgetful;
mod hints;
mod history;
mod matrix;
mod models;
mod one_address;
mod pairs;
mod power;
mod relay;
mod rendezvous;
mod replay_attacks;
mod verdicts;
