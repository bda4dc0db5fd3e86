//! Parses PEM certificates and keys, tolerating common variations in how the files are saved.
//!
//! Error messages never include the contents of a file, because it may hold a private key.

use std::io::{self, ErrorKind};
use std::path::Path;

use meetpoint_io::file::read_small;
use meetpoint_proto::text;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The first byte of a file in DER (X.690, section 8.9): a certificate, a key or PKCS#12.
const DER_SEQUENCE: u8 = 0x30;
/// The longest label of a section that an error names.
const MAX_LABEL_LEN: usize = 40;

/// Reads a PEM file. The text around its sections may have any encoding.
pub(super) fn read(path: &Path) -> io::Result<String> {
    let bytes = read_small(path)?;
    match text::decode(&bytes) {
        Ok(text) => Ok(text.into_owned()),
        Err(_) if bytes.first() == Some(&DER_SEQUENCE) => {
            let why = "file is in a binary format (DER or PKCS#12); convert it to PEM with `openssl x509`, \
                 `openssl pkey` or `openssl pkcs12`";
            Err(io::Error::new(ErrorKind::InvalidData, why))
        }
        Err(_) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
    }
}

/// Parses the certificates in a file; there has to be at least one.
pub(super) fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = text::pem(file);
    let found = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        found => Err(format!("not a PEM certificate: {}", why_not(file, found.is_err()))),
    }
}

/// The private key in a file.
pub(super) fn private_key(file: &str) -> Result<PrivateKeyDer<'static>, String> {
    if file.contains("ENCRYPTED") {
        let remedy = "remove it with `openssl pkey -in KEY -out NEW`";
        return Err(format!("the key is protected by a passphrase; {remedy}"));
    }
    PrivateKeyDer::from_pem_slice(text::pem(file).as_bytes()).map_err(|error| {
        let is_damaged = !matches!(error, pem::Error::NoItemsFound);
        format!("not a PEM private key: {}", why_not(file, is_damaged))
    })
}

fn why_not(file: &str, is_damaged: bool) -> String {
    if is_damaged {
        return "the data between the BEGIN and END lines is corrupt; copy the whole file again".to_owned();
    }
    let Some((_, section)) = file.split_once("-----BEGIN ") else {
        return "no -----BEGIN line found".to_owned();
    };
    if !file.contains("-----END ") {
        return "the file is truncated; copy the whole file again".to_owned();
    }
    let is_label = |label: &&str| {
        label.len() <= MAX_LABEL_LEN && label.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | ' '))
    };
    let label = section.split_once("-----").map(|(label, _)| label).filter(is_label);
    format!("found a section of type {} instead", label.unwrap_or("(unknown)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_say_what_the_file_is() {
        let certificate = "-----BEGIN CERTIFICATE-----\nTWVldA==\n-----END CERTIFICATE-----\n";
        let key = "-----BEGIN PRIVATE KEY-----\nTWVldA==\n-----END PRIVATE KEY-----\n";
        for (file, expect) in [
            ("mpj1", "no -----BEGIN line"),
            (&key[..40], "truncated"),
            (certificate, "of type CERTIFICATE instead"),
            (&key.replace("TW", "T!"), "corrupt"),
            (&key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "passphrase"),
        ] {
            let error = private_key(file).unwrap_err();
            assert!(error.contains(expect), "{expect:?} is not in: {error}");
        }
        for label in ["PRIVATE KEY", "CERTIFICATE REQUEST", "TRUSTED CERTIFICATE"] {
            let error = certificates(&key.replace("PRIVATE KEY", label)).unwrap_err();
            assert!(error.contains(&format!("of type {label} instead")), "{error}");
        }
        assert_eq!(certificates(&format!("{key}{certificate}{certificate}")).unwrap().len(), 2);
    }

    /// Tools write the subject above a certificate, in the encoding of their machine.
    #[test]
    fn only_the_sections_have_to_be_text() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cert.pem");
        let certificate = b"-----BEGIN CERTIFICATE-----\nTWVldA==\n-----END CERTIFICATE-----\n";
        std::fs::write(&file, [b"issuer=O = \xD6rtliche Stelle\n", &certificate[..]].concat()).unwrap();
        assert_eq!(certificates(&read(&file).unwrap()).unwrap().len(), 1);
        std::fs::write(&file, [0x30, 0x82, 0x01, 0x0A, 0x02, 0x82]).unwrap();
        assert!(read(&file).unwrap_err().to_string().contains("binary form"));
    }
}
