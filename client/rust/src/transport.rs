//! Opens connections: TCP, TLS and the secret.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::address::Address;
use crate::error::{Error, Result};
use crate::wire;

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

pub(crate) struct Connection {
    pub stream: Box<dyn Stream>,
    pub peer: Address,
    /// The secret that the hello may carry.
    pub secret: Option<String>,
}

pub(crate) type Dialling = Pin<Box<dyn Future<Output = io::Result<Connection>> + Send>>;

/// The source of connections. Tests replace the network here.
pub(crate) trait Dial: Send + 'static {
    fn dial(&self, address: Address, listed: bool) -> Dialling;
}

#[derive(Clone)]
pub(crate) enum Secret {
    Fixed(String),
    Loaded(Arc<dyn Fn() -> io::Result<String> + Send + Sync>),
}

impl Secret {
    pub fn validate(secret: &str) -> Result<()> {
        if wire::is_field(secret.as_bytes(), wire::MAX_SECRET) {
            return Ok(());
        }
        Err(Error::invalid("a secret must be 1 to 255 bytes without spaces or control characters"))
    }

    async fn load(self) -> io::Result<String> {
        let secret = match self {
            Self::Fixed(secret) => secret,
            Self::Loaded(load) => tokio::task::spawn_blocking(move || load()).await??,
        };
        Self::validate(&secret).map_err(io::Error::other)?;
        Ok(secret)
    }
}

#[derive(Clone, Default)]
pub(crate) struct Tcp {
    pub secret: Option<Secret>,
    #[cfg(feature = "tls")]
    pub tls: Option<tokio_rustls::TlsConnector>,
}

impl Tcp {
    async fn connect(self, address: Address, listed: bool) -> io::Result<Connection> {
        let unreadable = |error| io::Error::other(format!("cannot load the secret: {error}"));
        let secret = match self.secret {
            Some(secret) => Some(secret.load().await.map_err(unreadable)?),
            None => None,
        };
        let stream = TcpStream::connect((address.host.as_str(), address.port)).await?;
        stream.set_nodelay(true)?;
        let peer = stream.peer_addr()?.into();
        #[cfg(feature = "tls")]
        if let Some(tls) = self.tls {
            let name = address.host.try_into().map_err(io::Error::other)?;
            let failed = |error| io::Error::other(format!("TLS handshake failed: {error}"));
            let stream = Box::new(tls.connect(name, stream).await.map_err(failed)?);
            return Ok(Connection { stream, peer, secret });
        }
        // Without TLS, a redirect could lead the secret to anybody (SPEC.md 13.9).
        Ok(Connection { stream: Box::new(stream), peer, secret: secret.filter(|_| listed) })
    }
}

impl Dial for Tcp {
    fn dial(&self, address: Address, listed: bool) -> Dialling {
        Box::pin(self.clone().connect(address, listed))
    }
}
