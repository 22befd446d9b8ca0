//! TLS with a name that has a final dot, as on Kubernetes. Not every machine resolves such a name, so
//! the test connects by itself, and then takes the step that connections and lifelines share.
#![cfg(all(feature = "testing", feature = "tls"))]

use std::path::Path;
use std::process::{self, Command};
use std::sync::Arc;
use std::{env, fs};

use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use tokio::net::TcpStream;

use crate::driver::reloaded::Reloaded;
use crate::driver::transport::Tcp;
use crate::machine::address::Address;
use crate::testing::TestServer;

/// Starts a node with a certificate for `node.test`, and returns the means to dial it.
fn start(dir: &Path) -> (TestServer, Tcp) {
    let args = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert \
                -subj /CN=node -addext subjectAltName=DNS:node.test -addext basicConstraints=CA:FALSE";
    let made = Command::new("openssl").args(args.split(' ')).current_dir(dir).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let flags = ["--tls-cert".into(), dir.join("cert"), "--tls-key".into(), dir.join("key")];
    let stiled = concat!(env!("CARGO_MANIFEST_DIR"), "/../../bin/stiled");
    let server = TestServer::builder().program(stiled).flags(flags).start().unwrap();

    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(dir.join("cert")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut tcp = Tcp::default();
    tcp.tls = Some(Reloaded::new(Arc::new(config), None));
    (server, tcp)
}

#[tokio::test]
async fn tls_checks_a_name_with_a_final_dot() {
    let dir = env::temp_dir().join(format!("stile-final-dot-{}", process::id()));
    fs::create_dir_all(&dir).unwrap();
    let (server, tcp) = start(&dir);
    fs::remove_dir_all(dir).unwrap();
    let handshake = async |address: &str| {
        let stream = TcpStream::connect(server.addresses()).await.unwrap();
        tcp.secure(Address::parse(address.as_bytes()).unwrap(), stream).await.map(drop)
    };
    handshake("node.test.:5625").await.unwrap();
    let refusal = handshake("other.test.:5625").await.unwrap_err();
    assert!(refusal.to_string().contains("not valid for name"), "{refusal}");
}
