//! Receivers of notifications on loopback: a web server and a mail server.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use meetpoint_io::tls::crypto_provider;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;

/// A server that serves one connection after the other, and passes on what it gets. Its thread ends with the process.
pub(in crate::loopback) struct Mock<T> {
    pub(in crate::loopback) addr: SocketAddr,
    received: Receiver<T>,
}

/// An HTTP request.
#[derive(Debug)]
pub(in crate::loopback) struct Request {
    pub(super) line: String,
    /// By their names in lower case.
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: String,
}

impl<T: Send + 'static> Mock<T> {
    fn start(mut serve: impl FnMut(TcpStream, &Sender<T>) -> io::Result<()> + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (addr, (sender, received)) = (listener.local_addr().expect("an address"), channel());
        std::thread::spawn(move || listener.incoming().flatten().for_each(|tcp| drop(serve(tcp, &sender))));
        Self { addr, received }
    }

    pub(super) fn next(&self) -> T {
        self.received.recv_timeout(STEP_TIMEOUT).expect("a notification")
    }
}

impl Mock<Request> {
    /// A web server. `answer` gives the status line's end and the body.
    pub(in crate::loopback) fn web(
        mut answer: impl FnMut(&Request) -> (&'static str, String) + Send + 'static,
    ) -> Self {
        Self::start(move |tcp, received| {
            let mut stream = BufReader::new(tcp);
            let line = read_line(&mut stream)?;
            let mut headers = BTreeMap::new();
            while let Some((name, value)) = read_line(&mut stream)?.split_once(": ") {
                headers.insert(name.to_ascii_lowercase(), value.to_owned());
            }
            let mut body = vec![0; headers["content-length"].parse().expect("a number")];
            stream.read_exact(&mut body)?;
            let request = Request { line, headers, body: String::from_utf8(body).expect("text") };
            let (status, body) = answer(&request);
            write!(stream.get_mut(), "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len())?;
            received.send(request).map_err(|_| io::ErrorKind::BrokenPipe.into())
        })
    }

    /// The title of the next webhook.
    pub(in crate::loopback) fn next_title(&self) -> Value {
        self.next().json()["title"].take()
    }
}

impl Request {
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }
}

impl Mock<TcpStream> {
    /// A server that sends nothing, and passes on its connections.
    pub(super) fn silent() -> Self {
        Self::start(|tcp, received| received.send(tcp).map_err(io::Error::other))
    }
}

impl Mock<String> {
    /// A mail server that demands STARTTLS, and passes on the client's lines after it. Its certificate is written to `ca`.
    pub(super) fn mail(ca: &Path) -> Self {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        // `openssl req -x509` marks a certificate like this.
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let own = params.self_signed(&key).expect("a certificate");
        std::fs::write(ca, own.pem()).expect("a file");
        let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
        let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions();
        let config =
            config.expect("TLS").with_no_client_auth().with_single_cert(vec![own.der().clone()], key);
        let config = Arc::new(config.expect("a pair"));
        Self::start(move |tcp, received| {
            let mut plain = BufReader::new(tcp);
            plain.get_mut().write_all(b"220 mock\r\n")?;
            for answer in ["250-mock\r\n250 STARTTLS\r\n", "220 go on\r\n"] {
                read_line(&mut plain)?;
                plain.get_mut().write_all(answer.as_bytes())?;
            }
            let tls = ServerConnection::new(Arc::clone(&config)).map_err(io::Error::other)?;
            let lines = submission(BufReader::new(StreamOwned::new(tls, plain.into_inner())))?;
            received.send(lines).map_err(io::Error::other)
        })
    }
}

/// Takes one e-mail, and returns all lines of the client.
fn submission(mut stream: BufReader<impl Read + Write>) -> io::Result<String> {
    let mut lines = String::new();
    let steps = [
        ("EHLO", "250-mock\r\n250 AUTH PLAIN"),
        ("AUTH", "235 ok"),
        ("MAIL", "250 ok"),
        ("RCPT", "250 ok"),
        ("DATA", "354 ok"),
        (".", "250 ok"),
        ("QUIT", "221 bye"),
    ];
    for (command, answer) in steps {
        loop {
            let line = read_line(&mut stream)?;
            lines.extend([&line, "\n"]);
            if line.split(' ').next() == Some(command) {
                break;
            }
        }
        stream.get_mut().write_all(format!("{answer}\r\n").as_bytes())?;
    }
    Ok(lines)
}

fn read_line(stream: &mut BufReader<impl Read>) -> io::Result<String> {
    let mut line = String::new();
    match stream.read_line(&mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line.trim_end().to_owned()),
    }
}
