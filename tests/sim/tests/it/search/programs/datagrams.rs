//! Numbered datagrams, which may be lost but never altered or duplicated.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;

use super::{Link, Role, pattern};

const LEN: usize = 600;

pub(super) async fn serve(link: Link) {
    let mut seen = BTreeSet::new();

    while let Ok(datagram) = link.connection.read_datagram().await {
        let (number, data) = datagram.split_first_chunk().unwrap();
        let number = usize::from_le_bytes(*number);
        link.check_data(data, pattern(number, LEN));
        if !seen.insert(number) {
            link.context.violate("a datagram arrives twice", number);
        }
    }
}

pub(super) async fn run(role: Role, every_ms: u64) {
    let Some(protocol) = role.protocol() else { return };

    while let Some(link) = role.connect(&protocol).await {
        for number in (0_usize..).take_while(|_| link.context.should_continue()) {
            let datagram = [&number.to_le_bytes(), pattern(number, LEN)].concat();
            if let Err(error) = link.connection.send_datagram(datagram.into()) {
                link.check_failure(error);
                break;
            }
            sleep(Duration::from_millis(every_ms)).await;
        }
        link.connection.close(0, "done");
    }
}
