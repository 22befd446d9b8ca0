//! Advice for certificates that rustls refuses.

use std::io;

/// The cure for a certificate of version 1, which `openssl x509 -req` writes before OpenSSL 3.2.
pub(crate) const VERSION_3: &str = "expected a certificate of X.509 version 3, so issue it again \
                                    with an extension such as basicConstraints=CA:FALSE";

/// The cure for a self-signed certificate, which `openssl req -x509` marks as a CA.
const NO_CA: &str = "the server's certificate is marked as a CA, so issue it again with \
                     basicConstraints=CA:FALSE";

/// Returns the error of a handshake. rustls names these two causes only in its text.
pub(super) fn explain(error: &io::Error) -> io::Error {
    let text = format!("TLS handshake failed: {error}");
    let cures = [("CaUsedAsEndEntity", NO_CA), ("UnsupportedCertVersion", VERSION_3)];
    match cures.iter().find(|(cause, _)| text.contains(cause)) {
        Some((_, cure)) => io::Error::other(format!("{text}: {cure}")),
        None => io::Error::other(text),
    }
}
