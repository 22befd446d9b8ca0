//! Opens connections: the secret, the lookup, TCP and TLS (SPEC.md 13.2).

use std::collections::HashMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, SystemTime};
use std::{io, thread};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, oneshot};
use tokio::time::timeout;
#[cfg(feature = "tls")]
use tokio_rustls::{TlsConnector, rustls::ClientConfig};

use super::plaintext::PlaintextRule;
use super::queue::{Spawn, describe_panic, spawn_thread};
use super::reloaded::Reloaded;
use super::secret::Secret;
use crate::machine::Plan;
use crate::machine::address::Address;
use crate::machine::url::Url;

/// The limit for a lookup, and for loading the secret, the URL or the TLS files.
const PREPARE_FOR: Duration = Duration::from_secs(30);

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Makes the close a reset, so that no unsent request arrives later (SPEC.md 11.3).
    fn discard_unsent(&self);
}

impl Stream for TcpStream {
    fn discard_unsent(&self) {
        // This fails only if the socket is broken already.
        _ = self.set_zero_linger();
    }
}

#[cfg(feature = "tls")]
impl Stream for tokio_rustls::client::TlsStream<TcpStream> {
    fn discard_unsent(&self) {
        self.get_ref().0.discard_unsent();
    }
}

pub(crate) type Preparing = Pin<Box<dyn Future<Output = io::Result<Plan>> + Send>>;
pub(crate) type Dialling = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send>>;

/// The source of connections. Tests replace the network, the calendar and the threads here.
pub(crate) trait Dial: Send + 'static {
    fn prepare(&self, address: Address, listed: bool) -> Preparing;
    /// Connects to `peer`, which is one of the IP addresses of `address`.
    fn dial(&self, address: Address, peer: SocketAddr) -> Dialling;

    fn wall_clock(&self) -> fn() -> SystemTime {
        SystemTime::now
    }

    fn spawn(&self) -> Spawn {
        spawn_thread
    }
}

/// Blocking functions that are under way, by name. Dials that need the same one share its result.
#[derive(Default)]
struct Jobs<T>(Mutex<HashMap<String, Weak<Job<T>>>>);

type Job<T> = OnceCell<Result<T, String>>;

impl<T: Clone + Send + 'static> Jobs<T> {
    async fn run(
        &self,
        name: &str,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let run = async || match timeout(PREPARE_FOR, detached(work)).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err("no result within 30 seconds".into()),
        };
        let result = self.join(name).get_or_init(run).await.clone();
        result.map_err(|problem| io::Error::other(format!("cannot {name}: {problem}")))
    }

    fn join(&self, name: &str) -> Arc<Job<T>> {
        let mut jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        jobs.retain(|_, job| job.upgrade().is_some_and(|job| !job.initialized()));
        let job = jobs.get(name).and_then(Weak::upgrade).unwrap_or_default();
        jobs.insert(name.into(), Arc::downgrade(&job));
        job
    }
}

/// Runs a function that may hang. The program's runtime would wait for `spawn_blocking` when it is
/// dropped, and so keep a finished program from exiting (SPEC.md 13.31).
async fn detached<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    let runtime = Handle::current();
    let run = move || {
        // A source of secrets may use the runtime.
        let _context = runtime.enter();
        let result = catch_unwind(AssertUnwindSafe(work));
        _ = sender
            .send(result.unwrap_or_else(|panic| Err(io::Error::other(describe_panic(&*panic)))));
    };
    thread::Builder::new().name("stile-lock-dial".into()).spawn(run)?;
    result.await.map_err(io::Error::other)?
}

#[derive(Clone, Default)]
pub(crate) struct Tcp {
    /// It replaces the secret of the URL.
    pub secret: Option<Secret>,
    pub url: Option<Arc<Reloaded<Url>>>,
    /// Is `None` if the secret may cross a network in clear text.
    pub rule: Option<Arc<PlaintextRule>>,
    #[cfg(feature = "tls")]
    pub tls: Option<Arc<Reloaded<ClientConfig>>>,
    reloads: Arc<Jobs<()>>,
    secrets: Arc<Jobs<Vec<u8>>>,
    lookups: Arc<Jobs<Vec<SocketAddr>>>,
}

impl Tcp {
    /// Returns a copy for a new client, which shares no jobs with the builder's other clients.
    pub fn for_client(&self) -> Self {
        Self {
            secret: self.secret.clone(),
            url: self.url.clone(),
            rule: self.rule.clone(),
            #[cfg(feature = "tls")]
            tls: self.tls.clone(),
            ..Self::default()
        }
    }

    /// Returns the source of the secret for a new connection.
    pub fn current_secret(&self) -> Option<Secret> {
        let of_url = || self.url.as_ref()?.current().secret.clone().map(Secret::Fixed);
        self.secret.clone().or_else(of_url)
    }

    /// While a file is invalid, as in the middle of its renewal, dials go on with the old content.
    async fn reload<T: Send + Sync + 'static>(&self, job: &str, files: Option<&Arc<Reloaded<T>>>) {
        let Some(files) = files.filter(|files| files.reloads()) else { return };
        let shared = Arc::clone(files);
        let reload = move || shared.reload().map_err(io::Error::other);
        let reloaded = self.reloads.run(job, reload).await;
        if let Err(error) = reloaded {
            files.warn(error.to_string());
        }
    }

    async fn plan(self, address: Address, listed: bool) -> io::Result<Plan> {
        let Address { host, port } = address.clone();
        // The URL comes first, because the TLS configuration takes its CAs.
        self.reload("read STILE_URL_FILE again", self.url.as_ref()).await;
        #[cfg(feature = "tls")]
        self.reload("read the TLS files again", self.tls.as_ref()).await;
        #[cfg(feature = "tls")]
        let listed = listed || self.tls.is_some();
        // Without TLS, a redirect could lead the secret to anybody (SPEC.md 13.9).
        let secret = match self.current_secret().filter(|_| listed) {
            Some(secret) => Some(self.secrets.run("load the secret", || secret.load()).await?),
            None => None,
        };
        let peers = match host.parse() {
            Ok(ip) => vec![SocketAddr::new(ip, port)],
            Err(_) => {
                let name = format!("look up {}:{port}", host.escape_debug());
                self.lookups
                    .run(&name, move || Ok((host, port).to_socket_addrs()?.collect()))
                    .await?
            }
        };
        let peers = match self.rule.filter(|_| secret.is_some()) {
            Some(rule) => rule.allowed(&address, peers)?,
            None => peers,
        };
        Ok(Plan { peers, secret })
    }

    async fn connect(self, address: Address, peer: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(peer).await?;
        stream.set_nodelay(true)?;
        self.secure(address, stream).await
    }

    /// Adds TLS, if the client uses it.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables))]
    pub async fn secure(&self, address: Address, stream: TcpStream) -> io::Result<Box<dyn Stream>> {
        #[cfg(feature = "tls")]
        if let Some(tls) = &self.tls {
            let name = address.host.try_into().map_err(io::Error::other)?;
            let tls = TlsConnector::from(tls.current());
            let handshake = on_other_thread(async move { tls.connect(name, stream).await });
            return Ok(Box::new(handshake.await.map_err(|error| super::tls::explain(&error))?));
        }
        Ok(Box::new(stream))
    }
}

/// A TLS handshake calls the program's verifier and signer, which may block or panic (SPEC.md 13.34).
#[cfg(feature = "tls")]
async fn on_other_thread<T: Send + 'static>(
    work: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    // Dropping this future drops the sender, which ends the work.
    let (_sender, dropped) = oneshot::channel::<()>();
    let runtime = Handle::current();
    let run = move || runtime.block_on(super::unless(dropped, work));
    tokio::task::spawn_blocking(run).await?.map_err(|_| io::ErrorKind::Interrupted)?
}

impl Dial for Tcp {
    fn prepare(&self, address: Address, listed: bool) -> Preparing {
        Box::pin(self.clone().plan(address, listed))
    }

    fn dial(&self, address: Address, peer: SocketAddr) -> Dialling {
        Box::pin(self.clone().connect(address, peer))
    }
}
