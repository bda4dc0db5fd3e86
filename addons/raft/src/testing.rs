//! A minimal registry, and TLS, for this crate's tests.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use meetpoint_io::tls::crypto_provider;
use meetpoint_proto::ClusterSecret;
use rcgen::{CertifiedKey, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde::{Deserialize, Serialize};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::channel::Credentials;
use crate::codec::{failed, from_bytes, to_bytes};
use crate::log::Log;
use crate::network::Network;
use crate::registry::{Downgrade, Registry, RegistryWriter};
use crate::{Changeset, FIRST_SCHEMA, Value};

static CERTIFICATE: LazyLock<CertifiedKey<KeyPair>> =
    LazyLock::new(|| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate"));

pub(crate) fn acceptor(protocols: &[&[u8]]) -> TlsAcceptor {
    let key = PrivatePkcs8KeyDer::from(CERTIFICATE.signing_key.serialize_der());
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("TLS").with_no_client_auth();
    let mut config = builder.with_single_cert(vec![CERTIFICATE.cert.der().clone()], key.into()).expect("TLS");
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Arc::new(config).into()
}

pub(crate) fn connector() -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(CERTIFICATE.cert.der().clone()).expect("a certificate");
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("TLS");
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth()).into()
}

pub(crate) fn secret() -> ClusterSecret {
    ClusterSecret::from_phrase("a phrase of all servers")
}

pub(crate) fn credentials() -> Credentials {
    Credentials::new(&secret(), FIRST_SCHEMA).expect("a key")
}

pub(crate) fn network(registry: Arc<dyn Registry>, log: Log) -> Network {
    Network::new(connector(), credentials(), registry, log, &[])
}

/// A registry in this folder. It stores the integers of all changesets, and refuses one that it has already.
pub(crate) fn registry(folder: &Path) -> Arc<dyn Registry> {
    Arc::new(IntegerSet(folder.join("registry")))
}

#[derive(Clone)]
struct IntegerSet(PathBuf);

#[derive(Default, Serialize, Deserialize)]
struct Content {
    position: Option<Vec<u8>>,
    integers: BTreeSet<i64>,
}

fn read(file: &Path) -> io::Result<Content> {
    if file.exists() { from_bytes(&std::fs::read(file)?) } else { Ok(Content::default()) }
}

/// Renames, because a snapshot may be taken at the same time.
fn write(file: &Path, content: &Content) -> io::Result<()> {
    let new = file.with_extension("new");
    std::fs::write(&new, to_bytes(content)?)?;
    std::fs::rename(new, file)
}

impl Registry for IntegerSet {
    fn writer(&self) -> Box<dyn RegistryWriter> {
        Box::new(self.clone())
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        ready(Ok(())).boxed()
    }

    fn snapshot<'a>(&'a self, copy: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        ready(read(&self.0).and_then(|content| write(copy, &content).map(|()| content.position))).boxed()
    }

    fn position_of<'a>(&'a self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        ready(read(snapshot).map(|content| content.position)).boxed()
    }

    fn schema(&self) -> i64 {
        FIRST_SCHEMA
    }

    fn check_joiner(&self, _: i64) -> BoxFuture<'_, io::Result<()>> {
        ready(Ok(())).boxed()
    }

    fn downgrade(&self, _: i64) -> BoxFuture<'_, io::Result<Arc<dyn Downgrade>>> {
        ready(Err(failed("there is no older schema"))).boxed()
    }
}

impl RegistryWriter for IntegerSet {
    fn position(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        self.position_of(&self.0)
    }

    fn forget_position(&mut self) -> BoxFuture<'_, io::Result<()>> {
        ready(read(&self.0).and_then(|content| write(&self.0, &Content { position: None, ..content })))
            .boxed()
    }

    fn apply<'a>(
        &'a mut self,
        position: &'a [u8],
        changeset: &'a Changeset,
    ) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let mut integers = read(&self.0)?.integers;
            for value in changeset.iter().flat_map(|part| &part.rows).flatten() {
                if matches!(value, Value::Integer(integer) if !integers.insert(*integer)) {
                    return Err(io::ErrorKind::InvalidData.into());
                }
            }
            write(&self.0, &Content { position: Some(position.to_vec()), integers })
        })
    }

    fn replace<'a>(&'a mut self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        ready(std::fs::read(snapshot).and_then(|bytes| write(&self.0, &from_bytes(&bytes)?))).boxed()
    }

    fn close(&mut self) -> BoxFuture<'_, io::Result<()>> {
        ready(Ok(())).boxed()
    }
}
