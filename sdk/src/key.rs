//! The Ed25519 key that identifies a node.
//!
//! A key can be loaded from a file or from memory, or generated for a single run.
//!
//! Key files are PEM-encoded PKCS#8 version 1 (RFC 5958, RFC 8410). This is the format that
//! `openssl genpkey -algorithm ed25519` writes, so operators can create, inspect and store keys
//! with standard tools. The key file is created if it does not exist, but is never overwritten.
//! Because anyone with the key can impersonate the node, a key file is rejected if other users can
//! access it.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use ed25519_dalek::{Signer, SigningKey};
use meetpoint_io::file::{AtomicFile, Mode, folder_of, sync_folder};
use meetpoint_proto::shown::secret_file;
use meetpoint_proto::text;
use meetpoint_proto::{NodeId, Signature};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use thiserror::Error;

/// Everything of the DER form that precedes the 32 secret bytes: version 1, `id-Ed25519`, and
/// the two nested octet strings (RFC 8410, section 7).
const PKCS8_PREFIX: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

/// A key file is about 120 bytes; more than this is some other file named by mistake.
const MAX_KEY_FILE_LEN: u64 = 4096;

/// Permission bits that let somebody other than the owner in.
#[cfg(unix)]
const NON_OWNER_BITS: u32 = 0o077;

/// An error that occurred while loading, parsing or generating a [`NodeKey`].
///
/// A failed operation never leaves a partially written key file behind.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The operating system's random number generator failed.
    #[error("failed to generate a random key: {0}")]
    Random(getrandom::Error),
    /// The key file could not be read or created.
    #[error("failed to {action} key file {}: {source}", secret_file(path))]
    Io {
        /// The operation that failed, such as `"read"` or `"create"`.
        action: &'static str,
        /// The path of the key file.
        path: PathBuf,
        /// The underlying I/O error.
        r#source: io::Error,
    },
    /// The key file is accessible to users other than its owner.
    ///
    /// This is only checked on Unix. To fix it, run `chmod 600` on the file.
    #[error(
        "key file {} is accessible by other users (mode {mode:04o}); run: chmod 600 {}",
        path.display(), meetpoint_proto::shell::path(path)
    )]
    Exposed {
        /// The path of the key file.
        path: PathBuf,
        /// The file's Unix permission bits.
        mode: u32,
    },
    /// The path is not a regular file, or the file does not contain a PEM-encoded Ed25519 private
    /// key in PKCS#8 format.
    #[error(
        "{} is not a PEM-encoded Ed25519 private key (PKCS#8); to generate a new key, specify a path that \
         does not exist yet",
        path.display()
    )]
    Malformed {
        /// The path of the key file.
        path: PathBuf,
    },
    /// The string passed to [`NodeKey::from_pem`] is not a PEM-encoded Ed25519 private key in
    /// PKCS#8 format.
    #[error(
        "the key is not a PEM-encoded Ed25519 private key (PKCS#8); provide the full text, including the \
         BEGIN and END lines"
    )]
    MalformedText,
}

/// The Ed25519 private key that identifies a node.
///
/// The corresponding public key is the node's ID, which [`NodeKey::id`] returns. To start a node
/// with a specific key, pass it to [`Builder::key`](crate::Builder::key).
///
/// Anyone who holds the private key can impersonate the node. The `Debug` output therefore shows
/// only the ID, and [`NodeKey::to_pem`] is the only way to export the private key.
///
/// # Examples
///
/// ```
/// use meetpoint::NodeKey;
///
/// let key = NodeKey::ephemeral()?;
///
/// // Store this somewhere safe, such as the system keychain.
/// let pem = key.to_pem();
///
/// let restored = NodeKey::from_pem(&pem)?;
/// assert_eq!(restored.id(), key.id());
/// # Ok::<(), meetpoint::KeyError>(())
/// ```
#[derive(Clone)]
pub struct NodeKey(SigningKey);

impl NodeKey {
    /// Generates a new random key.
    ///
    /// The key is held in memory only. To keep the same identity across restarts, save it with
    /// [`NodeKey::to_pem`], or use [`NodeKey::load_or_create`] instead.
    ///
    /// # Errors
    ///
    /// Returns [`KeyError::Random`] if the operating system's random number generator fails.
    pub fn ephemeral() -> Result<Self, KeyError> {
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(KeyError::Random)?;
        Ok(Self::from_secret(&secret))
    }

    /// Creates a key from a 32-byte Ed25519 secret, as defined in RFC 8032, section 5.1.5.
    ///
    /// The same secret always produces the same key.
    #[must_use]
    pub fn from_secret(secret: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(secret))
    }

    /// Loads a key from a file, generating a new key if the file does not exist.
    ///
    /// On Unix, a new file is created with mode 0600. The parent directory must already exist. An
    /// existing file is never modified.
    ///
    /// It is safe for several processes to call this concurrently with the same path. They all get
    /// the key of the process that created the file first.
    ///
    /// This function performs blocking file I/O.
    ///
    /// # Errors
    ///
    /// * [`KeyError::Io`] if the file cannot be read or created.
    /// * [`KeyError::Exposed`] if the file is accessible to other users (Unix only).
    /// * [`KeyError::Malformed`] if the path is not a regular file that contains a valid key.
    /// * [`KeyError::Random`] if a new key is needed and the random number generator fails.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use std::path::Path;
    ///
    /// let key = meetpoint::NodeKey::load_or_create(Path::new("node.key"))?;
    /// println!("node ID: {}", key.id());
    /// # Ok::<(), meetpoint::KeyError>(())
    /// ```
    pub fn load_or_create(path: &Path) -> Result<Self, KeyError> {
        match Self::load(path) {
            Err(KeyError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                let created = Self::ephemeral()?.create(path);
                created.map_err(|source| KeyError::Io { action: "create", path: path.to_owned(), source })?;
                Self::load(path)
            }
            outcome => outcome,
        }
    }

    /// Returns the node ID, which is the public key that corresponds to this private key.
    #[must_use]
    pub fn id(&self) -> NodeId {
        NodeId::from(&self.0)
    }

    /// Signs `message` with this key.
    ///
    /// The message is signed as is. The caller is responsible for domain separation, for example by
    /// adding a prefix that is unique to the purpose of the signature.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Signature {
        Signature::from_bytes(self.0.sign(message).to_bytes())
    }

    /// The signing key, for the functions of the protocol crate that take one.
    pub(crate) fn signing_key(&self) -> &SigningKey {
        &self.0
    }

    /// The key as PKCS#8 DER, for TLS.
    pub(crate) fn pkcs8(&self) -> PrivatePkcs8KeyDer<'static> {
        let mut der = PKCS8_PREFIX.to_vec();
        der.extend_from_slice(self.0.as_bytes());
        der.into()
    }

    fn load(path: &Path) -> Result<Self, KeyError> {
        let io = |source| KeyError::Io { action: "read", path: path.to_owned(), source };
        // A pipe or a device would block or never end, so the file type is checked before opening.
        if !fs::metadata(path).map_err(io)?.is_file() {
            return Err(KeyError::Malformed { path: path.to_owned() });
        }
        let file = File::open(path).map_err(io)?;
        check_private(path, &file)?;
        let mut pem = Vec::new();
        file.take(MAX_KEY_FILE_LEN).read_to_end(&mut pem).map_err(io)?;
        Self::decode(&pem).ok_or_else(|| KeyError::Malformed { path: path.to_owned() })
    }

    /// Parses a PEM-encoded key, such as the output of [`NodeKey::to_pem`] or the contents of a key
    /// file.
    ///
    /// # Errors
    ///
    /// Returns [`KeyError::MalformedText`] if `pem` is not a PEM-encoded Ed25519 private key in
    /// PKCS#8 format.
    pub fn from_pem(pem: &str) -> Result<Self, KeyError> {
        Self::decode(pem.as_bytes()).ok_or(KeyError::MalformedText)
    }

    fn decode(pem: &[u8]) -> Option<Self> {
        let pem = text::decode(pem).ok()?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(text::pem(&pem).as_bytes()).ok()?;
        let secret = der.secret_pkcs8_der().strip_prefix(&PKCS8_PREFIX)?;
        Some(Self::from_secret(secret.try_into().ok()?))
    }

    /// Exports the private key as PEM-encoded PKCS#8, for storage in a keychain or database.
    ///
    /// Keep the result secret. Anyone who has it can impersonate the node.
    #[must_use]
    pub fn to_pem(&self) -> String {
        let body = BASE64.encode(self.pkcs8().secret_pkcs8_der());
        format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n")
    }

    /// Writes the key to `path`, unless another process has written one there meanwhile. A key file is never replaced.
    fn create(&self, path: &Path) -> io::Result<()> {
        let mut file = AtomicFile::create_unique(path, "new", Mode::Private)?;
        file.write_all(self.to_pem().as_bytes())?;
        match file.commit_new() {
            // The other process may not have synced the folder yet, and a node that lost its key would lose its identity.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => sync_folder(folder_of(path)),
            outcome => outcome,
        }
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NodeKey(of {})", self.id())
    }
}

/// Checks the mode of the open file, because its name could point elsewhere by now.
#[cfg(unix)]
fn check_private(path: &Path, file: &File) -> Result<(), KeyError> {
    use std::os::unix::fs::MetadataExt;

    let metadata = file.metadata();
    let mode =
        metadata.map_err(|source| KeyError::Io { action: "inspect", path: path.to_owned(), source })?.mode();
    if mode & NON_OWNER_BITS != 0 {
        return Err(KeyError::Exposed { path: path.to_owned(), mode: mode & 0o7777 });
    }
    Ok(())
}

/// On Windows a new file gets a private access list. That of an existing file is its owner's choice.
#[cfg(not(unix))]
fn check_private(_path: &Path, _file: &File) -> Result<(), KeyError> {
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A folder of its own for each case, removed afterwards.
    struct Folder(PathBuf);

    #[allow(clippy::unwrap_used, reason = "tests")]
    impl Folder {
        fn new() -> Self {
            static COUNT: AtomicU32 = AtomicU32::new(0);
            let count = COUNT.fetch_add(1, Ordering::Relaxed);
            let path = std::env::temp_dir().join(format!("meetpoint-key-{}-{count}", std::process::id()));
            fs::create_dir_all(&path).unwrap();
            Self(path)
        }

        fn file(&self, content: &str, mode: u32) -> PathBuf {
            let path = self.0.join("key");
            fs::write(&path, content).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            path
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    /// The example of RFC 8410, section 10.3; `openssl pkey` writes it the same.
    const RFC_8410: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
        -----END PRIVATE KEY-----\n";

    #[test]
    fn an_absent_file_is_made_private_and_read_again() {
        let folder = Folder::new();
        let path = folder.0.join("key");
        let made = NodeKey::load_or_create(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o7777, 0o600);
        assert_eq!(NodeKey::load_or_create(&path).unwrap().id(), made.id());
        assert_eq!(fs::read_dir(&folder.0).unwrap().count(), 1, "no temporary file stays");
    }

    #[test]
    fn the_first_of_many_creators_wins() {
        let folder = Folder::new();
        let path = folder.0.join("key");
        let ids: Vec<_> = std::thread::scope(|scope| {
            let creators: Vec<_> =
                (0..8).map(|_| scope.spawn(|| NodeKey::load_or_create(&path).unwrap().id())).collect();
            creators.into_iter().map(|creator| creator.join().unwrap()).collect()
        });
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    }

    #[test]
    fn existing_file_is_validated_and_never_overwritten() {
        let rsa = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VuBCIEIA==\n-----END PRIVATE KEY-----\n";
        // The file as editors of other systems save it.
        let changed = format!("\u{FEFF}\r\n {}\r\n", RFC_8410.replace('\n', "\r\n"));
        let cases: [(&str, u32, &str); 10] = [
            (RFC_8410, 0o600, ""),
            (&changed, 0o600, ""),
            (RFC_8410, 0o400, ""),
            (RFC_8410, 0o644, "chmod 600"),
            (RFC_8410, 0o640, "mode 0640"),
            (RFC_8410, 0o602, "chmod 600"),
            ("", 0o600, "not a PEM-encoded Ed25519 private key"),
            ("garbage", 0o600, "not a PEM-encoded Ed25519 private key"),
            (&RFC_8410[..70], 0o600, "not a PEM-encoded Ed25519 private key"),
            (rsa, 0o600, "not a PEM-encoded Ed25519 private key"),
        ];
        for (content, mode, expect) in cases {
            let folder = Folder::new();
            let path = folder.file(content, mode);
            match NodeKey::load_or_create(&path) {
                Ok(key) => {
                    assert_eq!(expect, "", "mode {mode:o}: accepted {content:?}");
                    assert_eq!(key.to_pem(), RFC_8410);
                    assert_eq!(NodeKey::from_pem(content).unwrap().id(), key.id());
                }
                Err(error) => {
                    let text = error.to_string();
                    assert!(!expect.is_empty() && text.contains(expect), "mode {mode:o}: {text}");
                }
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), content, "never overwritten");
        }
    }

    #[test]
    fn folder_or_missing_parent_is_refused() {
        let folder = Folder::new();
        assert!(matches!(NodeKey::load_or_create(&folder.0), Err(KeyError::Malformed { .. })));
        let missing = folder.0.join("no/such/folder/key");
        assert!(matches!(NodeKey::load_or_create(&missing), Err(KeyError::Io { action: "create", .. })));
    }

    #[test]
    fn a_key_does_not_print() {
        let key = NodeKey::from_secret(&[7; 32]);
        assert_eq!(format!("{key:?}"), format!("NodeKey(of {})", key.id()));
    }
}
