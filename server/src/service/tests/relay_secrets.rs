//! The relay's credentials and secrets.

use super::*;

#[tokio::test]
async fn credentials_are_for_public_clusters() {
    let (private, _dir) = service(EffectiveNetwork::Private).await;
    let private_token = token(&private, None, None).await;
    let admission = private.admit(NOW, request(1, "a", &private_token)).await.unwrap();
    assert!(admission.credential.is_none());
    assert_eq!(admission.not_after_unix_s, 1_800_000_000 + 24 * 3600);

    let (public, _dir) = service(EffectiveNetwork::Public).await;
    let public_token = token(&public, None, None).await;
    let admission = public.admit(NOW, request(1, "a", &public_token)).await.unwrap();
    let credential = admission.credential.unwrap();
    let presence = meetpoint_turn::node_presence(&credential.username);
    assert_eq!(presence, Some(PresenceId::from_bytes([7; 16])));
}

const HOUR_MS: i64 = 3_600_000;

fn at(hours: i64) -> UnixMs {
    UnixMs(NOW.0 + hours * HOUR_MS)
}

/// The accepted secrets, the current one first, each with the hours for which it is kept.
async fn accepted(service: &Service) -> Vec<(i64, i64)> {
    let rows = service.relay_secrets();
    rows.iter().map(|row| (row.id, (row.needed_until_ms - NOW.0) / HOUR_MS)).collect()
}

#[tokio::test]
async fn a_secret_is_accepted_as_long_as_it_is_needed() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let keys = service.cache().relay_keys();
    let mint = async |now: UnixMs, hours: u64| {
        let expires_unix_s = now.unsigned() / 1000 + hours * 3600;
        service.mint(now, "alice", expires_unix_s).await.unwrap()
    };
    let first = mint(NOW, 24).await;
    // An allocation may outlive the credentials by an hour. An eighth is added, so that minting in the next hours changes nothing.
    assert_eq!(accepted(&service).await, [(1, 28)]);
    mint(at(3), 24).await;
    mint(at(3), 8).await;
    assert_eq!(accepted(&service).await, [(1, 28)]);

    service.add_relay_secret(at(4), &Actor::SERVER, None, 12 * 3600).await.unwrap();
    assert_eq!(accepted(&service).await, [(2, 4), (1, 28)]);
    assert_ne!(mint(NOW, 24).await.1, first.1, "the new one mints");
    service.add_relay_secret(at(5), &Actor::SERVER, None, 40 * 3600).await.unwrap();
    assert_eq!(accepted(&service).await, [(3, 5), (2, 45), (1, 28)]);

    for (hours, left) in
        [(27, vec![3, 2, 1]), (28, vec![3, 2]), (44, vec![3, 2]), (45, vec![3]), (900, vec![3])]
    {
        service.drop_unneeded_relay_secrets(at(hours)).await.unwrap();
        let ids: Vec<_> = accepted(&service).await.into_iter().map(|(id, _)| id).collect();
        assert_eq!(ids, left, "{hours} h");
    }
    assert!(keys.has_changed().unwrap());
}

#[tokio::test]
async fn the_secret_in_the_file_is_the_current_one() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let store = service.store.clone();
    let data = Arc::clone(&service.data);
    let file = data.file("credential-secret");
    let establish = async |now| relay::establish_secrets(&store, &data, now).await;
    let start = async |now| {
        establish(now).await.unwrap();
        open(store.clone(), Arc::clone(&data), None).await
    };
    let current = service.relay_secrets()[0].secret.clone();
    assert_eq!(std::fs::read_to_string(&file).unwrap().trim(), current);

    // A lost file is written again; a known secret in it does not count as a new one.
    std::fs::remove_file(&file).unwrap();
    let service = start(at(0)).await;
    assert_eq!(std::fs::read_to_string(&file).unwrap().trim(), current);
    service.add_relay_secret(at(1), &Actor::SERVER, None, 3600).await.unwrap();
    std::fs::write(&file, &current).unwrap();
    let service = start(at(1)).await;
    let second = service.relay_secrets()[0].secret.clone();
    assert_eq!(std::fs::read_to_string(&file).unwrap().trim(), second);

    // An unknown secret is adopted, and kept for credentials that may have been minted elsewhere.
    std::fs::write(&file, "the north wind and the sun").unwrap();
    let service = start(at(1)).await;
    assert_eq!(accepted(&service).await, [(3, 1 + 7 * 24), (2, 13), (1, 2)]);

    std::fs::write(&file, "too short").unwrap();
    assert!(matches!(establish(at(1)).await, Err(ServiceError::CredentialFile(_))));
    std::fs::remove_file(&file).unwrap();

    // A refused change leaves the file as it was.
    service.add_relay_secret(at(1), &Actor::SERVER, None, 3600).await.unwrap();
    let before = std::fs::read_to_string(&file).unwrap();
    let full = service.add_relay_secret(at(1), &Actor::SERVER, None, 3600).await;
    assert!(matches!(full.err(), Some(ServiceError::RelayFull(_))));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), before);
}
