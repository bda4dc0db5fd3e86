//! Fuzzes the server's TLS stream, which drives the unbuffered API of rustls.
//!
//! Arbitrary bytes never complete a handshake. The input is therefore a script for a real client,
//! and one of its steps injects arbitrary bytes between the client's records.

use std::cell::RefCell;
use std::io::{self, Read as _, Write as _};
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::task::Poll;

use meetpoint_io::tls::crypto_provider;
use meetpoint_server::fuzzing::accept_tls;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::input::Input;
use crate::pipe::{Pipe, poll_once};

const HOST: &str = "server.test";
/// rustls rejects more than 32 key updates in a row.
const MAX_STEPS: usize = 24;
/// A TLS 1.2 handshake needs two round trips, and the echo of waiting data needs a third.
const FINAL_ROUND_TRIPS: usize = 3;
/// The longest write, which needs two records.
const MAX_WRITE_BYTES: u16 = 20_000;

static CERTIFICATE: LazyLock<rcgen::CertifiedKey<rcgen::KeyPair>> =
    LazyLock::new(|| rcgen::generate_simple_self_signed([HOST.to_owned()]).expect("a certificate"));

/// The server must only deliver data that the client sent, and only report a clean EOF after the
/// client's `close_notify`. Unless bytes were injected, it must also deliver and echo all data.
pub fn tls(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let pipe = Pipe::new(input.byte());
    let mut client = Client::new(input.pick(&[&TLS13, &TLS12]), &pipe);

    let delivered = RefCell::new(Vec::new());
    let mut server = pin!(echo(&pipe, &delivered));
    let mut outcome = Poll::Pending;
    let mut run_server = || {
        if outcome.is_pending() {
            outcome = poll_once(server.as_mut());
        }
    };

    for _ in 0..MAX_STEPS {
        match input.below(5) {
            0 => client.round_trip(&mut run_server),
            1 => client.write(input.u16() % MAX_WRITE_BYTES),
            2 => client.update_keys(),
            3 => client.close(),
            _ => {
                let len = input.u16();
                client.inject(input.take(len.into()));
            }
        }
    }
    for _ in 0..FINAL_ROUND_TRIPS {
        client.round_trip(&mut run_server);
    }
    pipe.close();
    run_server();

    let Poll::Ready(outcome) = outcome else { panic!("the server is still waiting after EOF") };
    assert!(client.written.starts_with(&delivered.borrow()), "the server delivered other data");
    assert!(outcome.is_err() || client.is_closed, "a clean EOF without close_notify");
    if !client.has_injected {
        assert!(client.echoed == client.written, "the echo differs: {outcome:?}");
        assert_eq!(outcome.is_ok(), client.is_closed, "{outcome:?}");
    }
}

/// Accepts a connection, and echoes its data until EOF.
async fn echo(pipe: &Pipe, delivered: &RefCell<Vec<u8>>) -> io::Result<()> {
    let key = CERTIFICATE.signing_key.serialize_der().try_into().expect("a PKCS#8 key");
    let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|config| {
            config.with_no_client_auth().with_single_cert(vec![CERTIFICATE.cert.der().clone()], key)
        })
        .expect("a server configuration");
    let mut stream = accept_tls(pipe, Arc::new(config)).await?;

    let mut buffer = [0; 4096];
    loop {
        let len = stream.read(&mut buffer).await?;
        if len == 0 {
            return stream.shutdown().await;
        }

        delivered.borrow_mut().extend_from_slice(&buffer[..len]);
        stream.write_all(&buffer[..len]).await?;
        stream.flush().await?;
    }
}

/// A client of rustls, and a record of what it has done.
struct Client<'a> {
    tls: ClientConnection,
    pipe: &'a Pipe,
    written: Vec<u8>,
    echoed: Vec<u8>,
    is_closed: bool,
    has_injected: bool,
}

impl<'a> Client<'a> {
    fn new(version: &'static SupportedProtocolVersion, pipe: &'a Pipe) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CERTIFICATE.cert.der().clone()).expect("a root certificate");
        let config = ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_protocol_versions(&[version])
            .expect("a supported version")
            .with_root_certificates(roots)
            .with_no_client_auth();

        let mut tls =
            ClientConnection::new(Arc::new(config), HOST.try_into().expect("a name")).expect("a client");
        tls.set_buffer_limit(None);
        Self { tls, pipe, written: Vec::new(), echoed: Vec::new(), is_closed: false, has_injected: false }
    }

    fn write(&mut self, len: u16) {
        if self.is_closed {
            return;
        }

        // A prime period makes lost, repeated and reordered records visible.
        let start = self.written.len();
        self.written.extend((start..start + usize::from(len)).map(|offset| (offset % 251) as u8));
        let result = self.tls.writer().write_all(&self.written[start..]);
        assert!(result.is_ok() || self.has_injected, "{result:?}");
    }

    fn update_keys(&mut self) {
        if !self.is_closed {
            // This fails during the handshake and in TLS 1.2, and then has no effect.
            let _ = self.tls.refresh_traffic_keys();
        }
    }

    fn close(&mut self) {
        if !self.tls.is_handshaking() {
            self.tls.send_close_notify();
            self.is_closed = true;
        }
    }

    /// Sends bytes ahead of the records that the client has queued since the last round trip.
    fn inject(&mut self, bytes: &[u8]) {
        self.has_injected |= !bytes.is_empty();
        self.pipe.send(bytes);
    }

    fn round_trip(&mut self, run_server: &mut impl FnMut()) {
        let mut records = Vec::new();
        while self.tls.wants_write() {
            self.tls.write_tls(&mut records).expect("a vector accepts all bytes");
        }
        self.pipe.send(&records);

        run_server();

        let response = self.pipe.take_written();
        let mut unread = response.as_slice();
        while !unread.is_empty()
            && self.tls.read_tls(&mut unread).is_ok_and(|len| len > 0)
            && self.tls.process_new_packets().is_ok()
        {
            // This appends the available data, and then fails with `WouldBlock`.
            let _ = self.tls.reader().read_to_end(&mut self.echoed);
        }
    }
}
