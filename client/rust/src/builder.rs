use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs, io};

use crate::Client;
use crate::address::Address;
use crate::driver::Driver;
use crate::error::{Error, ErrorKind, Result};
use crate::machine::{Machine, Settings};
use crate::shared::Shared;
use crate::transport::{Dial, Secret, Tcp};
use crate::wire;

/// The options of a [`Client`]. [`Client::builder`] creates it.
///
/// ```no_run
/// # async fn example() -> stile_lock::Result<()> {
/// let locks = stile_lock::Client::builder("lock1:5625,lock2:5625")
///     .name("billing")
///     .secret_file("/run/secrets/stile")
///     .connect()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use = "a builder does nothing until you call `connect`"]
pub struct Builder {
    addresses: String,
    name: String,
    only_listed: bool,
    retry_for: Option<Duration>,
    dedicated_thread: bool,
    tcp: Tcp,
}

impl Builder {
    pub(crate) fn new(addresses: &str) -> Self {
        Self {
            addresses: addresses.into(),
            name: "stile-rust".into(),
            only_listed: false,
            retry_for: None,
            dedicated_thread: false,
            tcp: Tcp::default(),
        }
    }

    /// Sets the name of the client in the servers' logs and pages: 1 to 64 bytes without spaces.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the secret that the servers ask for. Without TLS it is sent in clear text, and only to
    /// the listed addresses.
    pub fn secret(mut self, secret: impl Into<String>) -> Self {
        self.tcp.secret = Some(Secret::Fixed(secret.into()));
        self
    }

    /// Reads the [secret](Self::secret) from the first line of a file, again for each connection.
    pub fn secret_file(self, path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        self.secret_with(move || match fs::read_to_string(&path) {
            Ok(text) => Ok(text.lines().next().unwrap_or_default().trim().into()),
            Err(error) => Err(io::Error::other(format!("{}: {error}", path.display()))),
        })
    }

    /// Calls `load` for the [secret](Self::secret) of each connection. The function may block, but
    /// a waiting call gives a new connection only one second in all.
    pub fn secret_with(
        mut self,
        load: impl Fn() -> io::Result<String> + Send + Sync + 'static,
    ) -> Self {
        self.tcp.secret = Some(Secret::Loaded(Arc::new(load)));
        self
    }

    /// Connects with TLS. The certificate of each server must be valid for the host in its address.
    ///
    /// ```no_run
    /// # mod rustls { pub use ::rustls::*; pub mod crypto { pub use ::rustls::crypto::ring as aws_lc_rs; } }
    /// use rustls::pki_types::{CertificateDer, pem::PemObject};
    /// use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
    ///
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let mut roots = RootCertStore::empty();
    /// roots.add(CertificateDer::from_pem_file("ca.pem")?)?;
    /// let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
    ///     .with_safe_default_protocol_versions()?
    ///     .with_root_certificates(roots)
    ///     .with_no_client_auth();
    /// let locks = stile_lock::Client::builder("lock1:5625").tls(config).connect().await?;
    /// # Ok(()) }
    /// ```
    #[cfg(feature = "tls")]
    pub fn tls(mut self, config: impl Into<Arc<tokio_rustls::rustls::ClientConfig>>) -> Self {
        self.tcp.tls = Some(config.into().into());
        self
    }

    /// Sets how long an acquire retries, within its wait, while no server is active or reachable.
    ///
    /// By default it retries for 10 seconds while any server answers, as during a failover, and
    /// fails at once if none can be reached (SPEC.md 13.7).
    pub fn retry_for(mut self, duration: Duration) -> Self {
        self.retry_for = Some(duration);
        self
    }

    /// Refuses redirects to servers that are not among the addresses. The default is `false`.
    pub fn only_listed(mut self, only_listed: bool) -> Self {
        self.only_listed = only_listed;
        self
    }

    /// Does the I/O on a thread of its own instead of in a task on the current Tokio runtime.
    ///
    /// The client then renews leases even while your code blocks the runtime, and it outlives the
    /// runtime. Each call pays for two thread switches, and dropping the last client or lock waits
    /// up to a second for pending releases. Outside a Tokio runtime the client always has a thread.
    pub fn dedicated_thread(mut self, dedicated_thread: bool) -> Self {
        self.dedicated_thread = dedicated_thread;
        self
    }

    /// Creates the client, as [`Client::connect`] does.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::InvalidInput`] for a malformed address, name or secret.
    pub async fn connect(self) -> Result<Client> {
        if let Some(Secret::Fixed(secret)) = &self.tcp.secret {
            Secret::validate(secret)?;
        }
        let mut random = [0; 16];
        getrandom::getrandom(&mut random).map_err(cannot_start)?;
        self.connect_with(self.tcp.clone(), random).await
    }

    pub(crate) async fn connect_with(&self, dialer: impl Dial, random: [u8; 16]) -> Result<Client> {
        let shared = Shared::new(Machine::new(self.settings(random)?));
        let connected = shared.call(Machine::connect);
        let driver = Driver::new(Arc::clone(&shared), dialer);
        let thread = match tokio::runtime::Handle::try_current() {
            Ok(runtime) if !self.dedicated_thread => {
                runtime.spawn(driver.run());
                None
            }
            _ => Some(driver.spawn_thread().map_err(cannot_start)?),
        };
        let client = Client::new(shared, thread);
        connected.await?;
        Ok(client)
    }

    fn settings(&self, random: [u8; 16]) -> Result<Settings> {
        let name = self.name.clone();
        if !wire::is_field(name.as_bytes(), wire::MAX_NAME) {
            let rule = "expected 1 to 64 bytes without spaces or control characters";
            return Err(Error::invalid(format!("invalid client name {name:?}: {rule}")));
        }
        let addresses = self
            .addresses
            .trim_end_matches([',', ' '])
            .split(',')
            .map(parse_address)
            .collect::<Result<_>>()?;
        Ok(Settings {
            addresses,
            name,
            only_listed: self.only_listed,
            retry_for: self.retry_for,
            random,
        })
    }
}

/// Leaves out the secret.
impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("addresses", &self.addresses)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

fn parse_address(text: &str) -> Result<Address> {
    Address::parse(text.trim().as_bytes()).filter(|address| address.port != 0).ok_or_else(|| {
        Error::invalid(format!("invalid address {text:?}: expected host:port, like lock1:5625"))
    })
}

fn cannot_start(cause: impl fmt::Display) -> Error {
    Error::new(ErrorKind::System, format!("cannot start the client: {cause}"))
}
