//! Tests the dialer with real sockets on loopback.

use std::sync::Mutex;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

/// A gate with a fixed proxy, which records the sockets that it opens.
struct Recording {
    proxy: SocketAddr,
    requires_proxy: bool,
    opened: Mutex<Vec<SocketAddr>>,
}

impl Gate for Recording {
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> GateFuture<'a, Vec<SocketAddr>> {
        let found = host.parse().map(|ip| vec![SocketAddr::new(ip, port)]);
        Box::pin(async { found.map_err(io::Error::other) })
    }

    fn open(&self, to: SocketAddr) -> GateFuture<'_, TcpStream> {
        self.opened.lock().unwrap().push(to);
        gate::System.open(to)
    }

    fn proxy_for(&self, _: &str, _: bool) -> io::Result<Option<Proxy>> {
        Ok(self.proxy.to_string().parse().ok())
    }

    fn requires_proxy(&self) -> bool {
        self.requires_proxy
    }

    fn nat64(&self) -> Option<&Nat64> {
        None
    }
}

/// Starts a proxy that responds to one CONNECT with `status`, and then echoes the request line.
async fn proxy(status: u16, requires_proxy: bool) -> Recording {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        let response = format!("HTTP/1.1 {status} X\r\n\r\n{}", head.lines().next().unwrap());
        stream.write_all(response.as_bytes()).await.unwrap();
        drop(stream);

        // The client may connect again to have a request forwarded.
        let _second = listener.accept().await;
    });
    Recording { proxy, requires_proxy, opened: Mutex::default() }
}

#[tokio::test]
async fn the_proxy_resolves_the_name_and_is_reached_through_the_gate() {
    let gate = proxy(200, false).await;
    let mut connection = Dial::through(&gate, "seed.test", 443).connect(true).await.unwrap();

    let mut request = String::new();
    connection.stream.read_to_string(&mut request).await.unwrap();
    assert_eq!(request, "CONNECT seed.test:443 HTTP/1.1");
    assert_eq!(connection.remote, None);
    assert_eq!(*gate.opened.lock().unwrap(), [gate.proxy]);
}

#[tokio::test]
async fn a_failed_proxy_is_bypassed_unless_it_is_required() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = [listener.local_addr().unwrap()];

    let gate = proxy(403, false).await;
    let connection = Dial::through(&gate, "seed.test", 443).addresses(&server).connect(true).await.unwrap();
    assert_eq!(connection.remote, Some(server[0]));

    let gate = proxy(403, true).await;
    let error = Dial::through(&gate, "seed.test", 443).addresses(&server).connect(true).await.err().unwrap();
    let text = error.to_string();
    assert!(
        text.starts_with(&format!("proxy http://{}: ", gate.proxy)) && text.contains("HTTP 403"),
        "{text}"
    );
    assert_eq!(*gate.opened.lock().unwrap(), [gate.proxy]);
}

#[tokio::test]
async fn only_plain_http_is_forwarded_when_tunnels_are_not_allowed() {
    for (status, is_tls, is_forwarded) in
        [(200, false, Some(false)), (403, false, Some(true)), (403, true, None), (407, false, None)]
    {
        let gate = proxy(status, false).await;
        let connection = Dial::through(&gate, "hook.test", 80).connect_http(is_tls).await.ok();
        assert_eq!(connection.map(|connection| connection.forwarder.is_some()), is_forwarded, "{status}");
    }
}
