//! The stream against a client of `tokio-rustls`.

use meetpoint_io::tls::crypto_provider;
use meetpoint_proto::secret::channel::ChannelBinding;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, SupportedCipherSuite};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_rustls::TlsConnector;

use super::*;
use crate::http::listener::tls::TlsTerminator;
use crate::net::join_queue::JoinQueue;
use crate::net::unverified_tls::channel_binding;

type Client = tokio_rustls::client::TlsStream<DuplexStream>;

/// Less than a record, so that records arrive in pieces and writes have to wait.
const PIPE_BYTES: usize = 3000;

struct Rig {
    server: TlsTerminator,
    client: TlsConnector,
}

impl Rig {
    fn new(suite: SupportedCipherSuite) -> Self {
        let key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone()).unwrap();
        let provider = Arc::new(CryptoProvider { cipher_suites: vec![suite], ..crypto_provider() });
        let server =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let server = server.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap();
        let client = ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()
            .unwrap();
        let mut client = client.with_root_certificates(roots).with_no_client_auth();
        // The ClientHello then spans several records.
        client.max_fragment_size = Some(100);
        Self {
            server: TlsTerminator::new(Arc::new(server), &JoinQueue::new(), true),
            client: Arc::new(client).into(),
        }
    }

    async fn connect(&self) -> (Box<TlsStream<DuplexStream>>, Option<ChannelBinding>, Client) {
        let (near, far) = duplex(PIPE_BYTES);
        let name = ServerName::try_from("localhost").unwrap();
        let ((server, binding), client) =
            tokio::try_join!(self.server.accept(near), self.client.connect(name, far)).unwrap();
        (server, binding, client)
    }
}

async fn transfer(from: &mut (impl AsyncWrite + Unpin), to: &mut (impl AsyncRead + Unpin)) {
    let sent: Vec<u8> = (0..251).cycle().take(2 * MAX_WRITE_BYTES + 1).collect();
    let mut received = Vec::new();
    let write = async {
        from.write_all(&sent).await?;
        from.shutdown().await
    };
    tokio::try_join!(write, to.read_to_end(&mut received)).unwrap();
    assert!(received == sent);
}

#[tokio::test]
async fn data_and_binding_agree_and_no_buffer_stays() {
    for suite in [
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ] {
        let rig = Rig::new(suite);
        for kind in [rustls::HandshakeKind::Full, rustls::HandshakeKind::Resumed] {
            let (mut server, binding, mut client) = rig.connect().await;
            assert_eq!(server.negotiated().handshake_kind(), Some(kind));
            let expect = channel_binding(client.get_ref().1);
            assert_eq!(binding.map(ChannelBinding::to_bytes), expect.map(ChannelBinding::to_bytes));
            if suite.tls13().is_some() {
                client.get_mut().1.refresh_traffic_keys().unwrap();
            }
            transfer(&mut client, &mut server).await;
            transfer(&mut server, &mut client).await;
            let buffers = [&server.received, &server.plaintext, &server.unsent];
            assert_eq!(buffers.map(|buffer| buffer.bytes.capacity()), [0; 3]);
        }
    }
}

#[tokio::test]
async fn truncation_is_an_error() {
    let (mut server, _, client) = Rig::new(cipher_suite::TLS13_AES_128_GCM_SHA256).connect().await;
    drop(client);
    assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    assert!(server.read_to_end(&mut Vec::new()).await.is_err());
}

#[tokio::test]
async fn damaged_record_gets_an_alert_and_ends_the_connection() {
    let (mut server, _, mut client) = Rig::new(cipher_suite::TLS13_AES_128_GCM_SHA256).connect().await;
    let record = [&[23, 3, 3, 0, 32][..], &[0; 32]].concat();
    client.get_mut().0.write_all(&record).await.unwrap();
    assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert!(server.write_all(b"more").await.is_err());
    drop(server);
    assert!(client.read_u8().await.unwrap_err().to_string().contains("BadRecordMac"));
}

#[tokio::test(start_paused = true)]
async fn only_control_channels_are_shed() {
    let rig = Rig::new(cipher_suite::TLS13_AES_128_GCM_SHA256);
    let joins = Arc::clone(&rig.server.joins);
    let congest = async {
        loop {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            (0..1000).for_each(|_| joins.occupy().reject());
            joins.occupy().complete(std::time::Duration::from_secs(10));
        }
    };

    let connect = async {
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        for protocols in ["http/1.1 stun.turn", "http/1.1 http/1.0 stun.turn", "h2 http/1.1", "stun.turn"] {
            let mut config = ClientConfig::clone(rig.client.config());
            config.max_fragment_size = None;
            config.alpn_protocols = protocols.split(' ').map(|name| name.as_bytes().to_vec()).collect();
            let connector = TlsConnector::from(Arc::new(config));

            let (near, far) = duplex(PIPE_BYTES);
            let name = ServerName::try_from("localhost").unwrap();
            let (server, client) = tokio::join!(rig.server.accept(near), connector.connect(name, far));

            let is_control = protocols == "http/1.1 stun.turn";
            assert_eq!(server.is_err(), is_control, "{protocols}");
            assert_eq!(client.is_err_and(|error| error.to_string().contains("UserCanceled")), is_control);
        }
    };

    tokio::select! {
        _ = congest => {}
        () = connect => {}
    }
    assert_eq!(joins.shed(), 1);
}
