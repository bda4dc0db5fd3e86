//! What a node sends before its control connection has opened.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint_agent::{Input, Output};
use meetpoint_proto::id::Nonce;
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{Challenge, ClientMessage, EarlyJoin, Pass, ServerMessage};
use meetpoint_proto::{ClusterSecret, PublicKey};

use crate::rig::Rig;

const CHANNEL: ChannelBinding = ChannelBinding::from_bytes([1; 32]);

fn early_join(rig: &mut Rig) -> Option<EarlyJoin> {
    rig.agent.early_join(rig.now, rig.local, Some(CHANNEL))
}

#[test]
fn the_node_repeats_its_hello_and_only_proves_again_if_it_has_to() {
    for proven in [true, false] {
        let mut rig = Rig::new(1);
        let EarlyJoin { hello, proof } = early_join(&mut rig).unwrap();
        let transcript = Transcript::for_channel(&hello, CHANNEL);
        assert!(transcript.verify(Domain::Node, &PublicKey::from(&rig.key), &proof.unwrap().node));
        assert_eq!(rig.open(), *hello);

        let challenge = Challenge::new(Nonce::from_bytes([5; 32]), PublicKey::from(&rig.cluster_key), None);
        rig.take();
        rig.tell(ServerMessage::Challenge(Challenge { proven, ..challenge }));
        let is_proof = |output: &Output| matches!(output, Output::SendControl(ClientMessage::Proof(_)));
        assert_eq!(rig.log.iter().any(is_proof), !proven);
    }
}

#[test]
fn passes_and_cluster_secrets_stay_out_of_the_request() {
    let mut rig = Rig::new(1);
    rig.input(Input::Secrets(vec![ClusterSecret::from_bytes([3; 32])]));
    assert_eq!(early_join(&mut rig).unwrap().proof, None);

    let mut rig = Rig::new(1);
    rig.input(Input::Pass(Some(Pass("jwt".into()))));
    assert_eq!(early_join(&mut rig), None);
}
