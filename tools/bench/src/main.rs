//! `meetpoint-bench`: the benchmarks' command line.

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    use clap::Parser as _;
    use meetpoint_bench::args::{Cli, Command};
    use meetpoint_bench::program::program;
    use meetpoint_bench::{
        blocks, connections, detours, forgetful, hub, ingress, joins, lines, logs, matrix, members, mesh,
        messages, overhead, pages, reach, room_messages, run, sdk, services, socket, upgrade,
    };
    use meetpoint_faults::{self as faults, kept};

    let outcome = match Cli::parse().command {
        Command::Run(args) => run::run(&args),
        Command::Compare(args) => run::compare(&args),
        Command::Blocks(args) => blocks::run(&args),
        Command::Joins(args) => joins::run(&args),
        Command::Detours(args) => detours::run(&args),
        Command::Faults(args) => {
            program(args.meetpoint.as_deref()).and_then(|path| faults::run(&args, &path))
        }
        Command::Kept(args) => program(args.meetpoint.as_deref()).and_then(|path| kept::run(&args, &path)),
        Command::Sender(args) => kept::send(&args),
        Command::Logs(args) => logs::run(&args),
        Command::Matrix(args) => matrix::run(&args),
        Command::Mesh(args) => mesh::run(&args),
        Command::MeshMember => mesh::member::run(),
        Command::Overhead(args) => overhead::run(&args),
        Command::Upgrade(args) => upgrade::run(&args),
        Command::Connections(args) => connections::run(&args),
        Command::Lines(args) => lines::run(&args),
        Command::Hub(args) => hub::run(&args),
        Command::Pages(args) => pages::run(&args),
        Command::RoomMessages(args) => room_messages::run(&args),
        Command::Kills(args) => messages::kills::run(&args),
        Command::Member(args) => messages::kills::member(&args),
        Command::Members(args) => members::run(&args),
        Command::Messages(args) => messages::run(&args),
        Command::Services(args) => services::run(&args),
        Command::Worker(args) => services::work(&args),
        Command::Spread(args) => messages::spread::run(&args),
        Command::Reach(args) => reach::run(&args),
        Command::Ingress(args) => ingress::run(&args),
        Command::Sdk(args) => sdk::run(&args),
        Command::Forgetful(args) => forgetful::run(&args),
        Command::Echo { listen } => socket::serve_echo(listen),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("meetpoint-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("meetpoint-bench: needs Linux");
    ExitCode::FAILURE
}
