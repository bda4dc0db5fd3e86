//! Replicated servers prove that a node is reachable, although each has only one address.

use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{Node, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;

use crate::combinations::deployments::{DEFAULT_PORT, DEPLOYMENTS, Infrastructure};
use crate::combinations::record::Record;

#[test]
fn an_open_node_is_proven_reachable_at_each_of_three_servers() {
    let Some(lab) = lab_or_skip("an_open_node_is_proven_reachable") else { return };
    let deployment = DEPLOYMENTS.iter().find(|known| known.name == "replicated").expect("a deployment");
    let record = Record::new();
    let infrastructure = Infrastructure::start_in(lab, deployment, DEFAULT_PORT, Vec::new(), &record);

    for server in &infrastructure.components {
        let host = infrastructure.lab.lock().node(NatKind::Open).expect("a host");
        let url = format!("https://{}", server.address);
        let name = format!("at-{}", server.program.name);
        let mut node =
            Node::start(host.command(meetpoint()), &url, &name, Some(&infrastructure.join_token), &[]);

        let event = node.event_where("classified", |event| event["evidence"] == "proven");
        assert_eq!(event["reachability"], "public", "{event}");

        // A proven node could act as the witness of the next one.
        node.process.terminate().expect("the node exits");
    }
}
