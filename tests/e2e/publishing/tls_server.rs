//! An HTTPS server on loopback with scripted responses. Each connection has one request, and ends without TLS's closing alert.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use meetpoint_io::tls::crypto_provider;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// Returns the port, and the certificate in PEM. `answer` gets the server's URL, and the path and body of a request.
pub(super) fn start(mut answer: impl FnMut(&str, &str, &[u8]) -> String + Send + 'static) -> (u16, String) {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], made.signing_key.into());
    let config = Arc::new(config.expect("a key"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let addr = listener.local_addr().expect("an address");
    let mut serve = move |tcp: TcpStream| -> io::Result<()> {
        let tls = ServerConnection::new(Arc::clone(&config)).map_err(io::Error::other)?;
        let mut stream = BufReader::new(StreamOwned::new(tls, tcp));
        let mut head = String::new();
        while stream.read_line(&mut head)? > "\r\n".len() {}
        let len =
            head.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; len.unwrap_or(0)];
        stream.read_exact(&mut body)?;
        let response = answer(&format!("https://{addr}"), head.split(' ').nth(1).unwrap_or_default(), &body);
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()
    };
    std::thread::spawn(move || {
        for tcp in listener.incoming().flatten() {
            println!("a connection of the HTTPS server has ended: {:?}", serve(tcp));
        }
    });
    (addr.port(), made.cert.pem())
}
