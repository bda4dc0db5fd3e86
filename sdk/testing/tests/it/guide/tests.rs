//! Tests the client against the service.

use meetpoint_testing::TestServer;

use super::*;

#[tokio::test]
async fn converts_to_uppercase() -> Result<(), Box<dyn std::error::Error>> {
    let server = TestServer::start()?;
    let alice = server.node("alice").await?;
    let bob = server.node("bob").await?;
    tokio::spawn(serve(bob.listen("shout")?));

    assert_eq!(shout(&alice, "bob", "hello").await?, "HELLO");
    Ok(())
}

#[tokio::test]
async fn recovers_from_an_outage() -> Result<(), Box<dyn std::error::Error>> {
    use meetpoint::CloseReason;
    use meetpoint_testing::Options;

    let server = TestServer::start_with(&Options::default().relay_only(true))?;
    let alice = server.node("alice").await?;
    let bob = server.node("bob").await?;
    tokio::spawn(serve(bob.listen("shout")?));
    let mut stream = alice.dial("bob", "shout").await?;

    server.disconnect("alice")?;
    let error = stream.read_u8().await.unwrap_err();
    assert_eq!(CloseReason::of(&error), Some(CloseReason::PathLost));

    server.reconnect("alice")?;
    assert_eq!(shout(&alice, "bob", "back").await?, "BACK");
    Ok(())
}
