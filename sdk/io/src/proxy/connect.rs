//! The choice between the environment's proxy and a direct connection.

use std::io;
use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use super::Variables;
use crate::ByteStream;

/// How long a proxy is tried alone.
const HEAD_START: Duration = Duration::from_secs(2);
/// How long the direct attempt may take after the proxy has failed.
const DIRECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects through a proxy, and directly if that fails or is slow: a laptop keeps its variables when it leaves the office, and few
/// `NO_PROXY` lists are complete.
///
/// # Errors
/// The proxy's error, if both fail.
pub async fn or_direct<S, E>(
    proxied: impl Future<Output = io::Result<S>>,
    direct: impl Future<Output = Result<S, E>>,
) -> io::Result<S> {
    let mut proxied = pin!(proxied);
    match timeout(HEAD_START, &mut proxied).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => timeout(DIRECT_TIMEOUT, direct).await.ok().and_then(Result::ok).ok_or(error),
        Err(_) => tokio::select! {
            outcome = proxied => outcome,
            Ok(stream) = direct => Ok(stream),
        },
    }
}

/// Connects to a web server by way of this process's proxy, if it has one for the host. `dial` makes a TCP connection.
///
/// # Errors
/// The error of `dial`, or of the proxy.
pub async fn connect<S, F>(
    host: &str,
    port: u16,
    is_tls: bool,
    dial: impl Fn(String, u16) -> F,
) -> io::Result<Box<dyn ByteStream>>
where
    S: ByteStream + 'static,
    F: Future<Output = io::Result<S>>,
{
    let direct =
        async { io::Result::<Box<dyn ByteStream>>::Ok(Box::new(dial(host.to_owned(), port).await?)) };
    let Some(proxy) = Variables::of_process().proxy_for(host, is_tls).transpose() else {
        return direct.await;
    };
    let proxied = async {
        let proxy = proxy?;
        proxy.tunnel(dial(proxy.host.clone(), proxy.port), host, port).await
    };
    or_direct(proxied, direct).await
}
