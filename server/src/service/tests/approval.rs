//! Approval of new machines, and invitations.

use meetpoint_proto::login::LoginRequest;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const FINGERPRINT: Fingerprint = Fingerprint::from_bytes([3; 32]);

async fn approval_token(service: &Service) -> JoinToken {
    let new = NewToken { kind: TokenKind::Approval, ..NEW_TOKEN };
    service.create_token(NOW, &Actor::SERVER, CLUSTER, new, FINGERPRINT).await.unwrap().1
}

async fn outcome(service: &Service, now: UnixMs, request: AdmitRequest) -> Result<(), Code> {
    code(service, now, request).await.map_err(|(code, _)| code)
}

async fn waiting(service: &Service, now: UnixMs) -> Vec<(String, i64)> {
    let page = service.pending(now, CLUSTER, None, 500).await.unwrap();
    page.items
        .into_iter()
        .map(|waiting| (waiting.row.candidate.name.to_string(), waiting.row.since_ms))
        .collect()
}

fn own_token(machine: u8) -> JoinToken {
    JoinToken::mint([machine; 16], FINGERPRINT)
}

async fn log_in(
    service: &Service,
    now: UnixMs,
    given: &JoinToken,
    machine: u8,
) -> Result<LoginOutcome, Code> {
    let request = LoginRequest::new("laptop".parse().unwrap(), given, &own_token(machine));
    service.log_in(now, [10, 0, 0, 1].into(), CLUSTER, request).await.map_err(|error| error.code())
}

#[tokio::test]
async fn an_approval_is_for_one_key_and_name() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = approval_token(&service).await;
    let ask = |key, name| outcome(&service, NOW, request(key, name, &token));
    let [first, second] = [1, 2].map(|key| request(key, "a", &token).node);
    assert_eq!(ask(1, "laptop").await, Err(Code::ApprovalPending));
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 0);
    assert_eq!(service.token(CLUSTER, &token.id()).await.unwrap().uses, 0);
    assert_eq!(outcome(&service, NOW, bare(1, "laptop")).await, Err(Code::TokenRequired));

    service.approve(NOW, &Actor::SERVER, CLUSTER, first).await.unwrap();
    assert_eq!(ask(2, "laptop").await, Err(Code::ApprovalPending));
    assert_eq!(ask(1, "laptop").await, Ok(()));
    assert_eq!(service.token(CLUSTER, &token.id()).await.unwrap().uses, 1);
    let next_year = NOW.plus(MINUTE * 60 * 24 * 365);
    assert_eq!(outcome(&service, next_year, request(1, "laptop", &token)).await, Ok(()));

    service.approve(NOW, &Actor::SERVER, CLUSTER, second).await.unwrap();
    assert_eq!(ask(2, "server").await, Err(Code::ApprovalPending), "the operator has seen another name");
    service.deny(NOW, &Actor::SERVER, CLUSTER, second).await.unwrap();
    assert_eq!(ask(2, "server").await, Err(Code::Removed));

    service.remove_node(NOW, &Actor::SERVER, CLUSTER, first).await.unwrap();
    service.restore_node(NOW, &Actor::SERVER, CLUSTER, first).await.unwrap();
    assert_eq!(ask(1, "laptop").await, Err(Code::ApprovalPending), "a removal ends the approval");
}

#[tokio::test]
async fn the_list_has_those_who_still_ask_and_is_bounded_for_each_token() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let [leaked, other] = [approval_token(&service).await, approval_token(&service).await];
    let pending = Err(Code::ApprovalPending);
    let asked = (0..=255).map(|key| outcome(&service, NOW, request(key, "many", &leaked)));
    assert!(futures_util::future::join_all(asked).await.iter().all(|outcome| *outcome == pending));
    assert_eq!(log_in(&service, NOW, &leaked, 1).await, Err(Code::ServerFull));
    for minutes in [0, 4] {
        assert_eq!(log_in(&service, NOW.plus(MINUTE * minutes), &other, 2).await, Err(Code::ApprovalPending));
    }
    let later = NOW.plus(MINUTE * 6);
    assert_eq!(waiting(&service, later).await, [("laptop".to_owned(), NOW.0)]);
    assert_eq!(log_in(&service, later, &leaked, 1).await, Err(Code::ApprovalPending));
    service.revoke_token(later, &Actor::SERVER, CLUSTER, leaked.id()).await.unwrap();
    assert_eq!(waiting(&service, later).await.len(), 1);
}

#[tokio::test]
async fn an_invited_machine_takes_only_its_own_names() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    for (machine, name) in [(1, "child"), (2, "Laptop"), (3, "proxy-frontend")] {
        let (_, invitation) = service
            .invite(NOW, &Actor::SERVER, CLUSTER, MINUTE, Attributes::default(), FINGERPRINT)
            .await
            .unwrap();
        let login = LoginRequest::new(name.parse().unwrap(), &invitation, &own_token(machine));
        service.log_in(NOW, [10, 0, 0, 1].into(), CLUSTER, login).await.unwrap();
    }
    for (key, name, ephemeral, is_admitted) in [
        (1, "laptop", true, false),
        (1, "LAPTOP.", false, false),
        (1, "proxy-frontend", true, false),
        (1, "free", true, false),
        (2, "pipe-abcdefgh", true, true),
        (2, "laptop", true, false),
        (3, "send-abcdefgh", false, true),
        // The first lasting key chooses a name, and keeps it.
        (4, "tablet", false, true),
        (4, "tablet", false, true),
        (4, "free", false, false),
        (5, "free", false, false),
        (5, "Child", true, true),
    ] {
        let joined =
            outcome(&service, NOW, AdmitRequest { ephemeral, ..request(key, name, &own_token(1)) }).await;
        assert_eq!(joined, is_admitted.then_some(()).ok_or(Code::NameNotAllowed), "{key} as {name}");
    }
}

#[tokio::test]
async fn an_invitation_gives_one_machine_a_token_and_admits_no_node() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let invite = async || {
        service
            .invite(NOW, &Actor::SERVER, CLUSTER, MINUTE, Attributes::default(), FINGERPRINT)
            .await
            .unwrap()
            .1
    };
    let invitation = invite().await;
    assert_eq!(outcome(&service, NOW, request(1, "a", &invitation)).await, Err(Code::TokenScope));
    let both = tokio::join!(log_in(&service, NOW, &invitation, 1), log_in(&service, NOW, &invitation, 2));
    let winner = match both {
        (Ok(LoginOutcome::Granted), Err(Code::BadToken)) => 1,
        (Err(Code::BadToken), Ok(LoginOutcome::Granted)) => 2,
        other => panic!("{other:?}"),
    };
    assert_eq!(log_in(&service, NOW, &invitation, winner).await, Ok(LoginOutcome::Granted), "a lost answer");
    assert_eq!(outcome(&service, NOW, request(1, "a", &own_token(winner))).await, Ok(()));
    assert_eq!(outcome(&service, NOW, request(2, "b", &own_token(3 - winner))).await, Err(Code::BadToken));

    assert_eq!(log_in(&service, NOW.plus(MINUTE), &invite().await, 3).await, Err(Code::BadToken));
    let withdrawn = invite().await;
    service.revoke_token(NOW, &Actor::SERVER, CLUSTER, withdrawn.id()).await.unwrap();
    assert_eq!(log_in(&service, NOW, &withdrawn, 3).await, Err(Code::BadToken));
    // Otherwise a machine could outlive the revocation of its token.
    assert_eq!(log_in(&service, NOW, &own_token(winner), 3).await, Ok(LoginOutcome::NoExchange));
    let forged = LoginRequest {
        token: invite().await.id(),
        ..LoginRequest::new("a".parse().unwrap(), &withdrawn, &own_token(3))
    };
    let answer = service.log_in(NOW, [10, 0, 0, 1].into(), CLUSTER, forged).await;
    assert_eq!(answer.unwrap(), LoginOutcome::NoExchange);
}
