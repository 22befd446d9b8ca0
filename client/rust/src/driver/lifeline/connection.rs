//! The lifeline to one address: its dials, pings and unties (SPEC.md 4.10, 4.11 and 13.29).

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{io, mem};

use log::Level;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Lifelines, ResetOnDrop, Untie};
use crate::driver::transport::{Dial, Stream};
use crate::driver::unless;
use crate::machine::BACKGROUND_CONNECT_TIMEOUT;
use crate::machine::address::Address;
use crate::machine::wire::{Answer, Command, Lines, Nonce, Refusal, Reply};

const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The longest pause before a lifeline is dialled again (SPEC.md 13.29).
const MAX_PAUSE: Duration = Duration::from_secs(3);
const PAUSE_IF_REFUSED: Duration = Duration::from_secs(60);
const PING_EVERY: Duration = Duration::from_secs(15);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
const UNTIE_EVERY: Duration = Duration::from_millis(200);
/// A server may close a connection with more than 1,024 unanswered requests.
const MAX_UNANSWERED: usize = 500;

/// Why a connection has ended.
enum End {
    Failed(String),
    /// The next attempt would get the same answer.
    Refused(&'static str),
    /// Enough further attempts would find ports that are equal by chance.
    Indirect,
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

pub(super) struct Lifeline {
    pub all: Arc<Lifelines>,
    pub address: Address,
    pub listed: bool,
    pub check: Arc<Notify>,
}

impl Lifeline {
    pub async fn run(self) {
        let (address, mut backoff) = (&self.address, MIN_PAUSE);
        loop {
            let Err(end) = self.attempt(&mut backoff).await;
            let pause = match end {
                End::Failed(why) => {
                    self.all
                        .reports
                        .queue_line(Level::Debug, format!("{address}: no lifeline: {why}"));
                    backoff
                }
                End::Refused(why) => {
                    self.warn_once(why);
                    PAUSE_IF_REFUSED
                }
                End::Indirect => {
                    self.all.give_up_for_good(address);
                    return self.warn_once("a proxy or NAT is between the client and the server");
                }
            };
            backoff = MAX_PAUSE.min(backoff * 2);
            _ = timeout(pause, self.check.notified()).await;
        }
    }

    fn warn_once(&self, why: &str) {
        let effect = "free_after_exit has no effect, so the lease decides after a crash";
        let warning = format!("{}: {effect}: {why}", self.address);
        self.all.warning.call_once(|| self.all.reports.queue_line(Level::Warn, warning));
    }

    /// Tries each IP address, and serves the first lifeline that a node accepts.
    async fn attempt(&self, backoff: &mut Duration) -> Result<!, End> {
        let plan = self.all.tcp.prepare(self.address.clone(), self.listed).await?;
        let mut problem = "the name has no IP address".into();
        for peer in plan.peers {
            problem = match self.probe_and_open(peer, plan.secret.as_deref()).await {
                Ok(connection) => {
                    self.all
                        .reports
                        .queue_line(Level::Debug, format!("{}: lifeline accepted", self.address));
                    *backoff = MIN_PAUSE;
                    return connection.serve(&self.check).await;
                }
                Err(End::Failed(why)) => why,
                Err(refused) => return Err(refused),
            };
        }
        Err(End::Failed(problem))
    }

    /// One match of the ports is no proof, so a probe with a tie that no nonce has comes first.
    async fn probe_and_open(
        &self,
        peer: SocketAddr,
        secret: Option<&[u8]>,
    ) -> Result<Connection<'_>, End> {
        // Other dials that no call waits for have the same time (SPEC.md 13.2).
        let limit = self.all.connect_timeout.max(BACKGROUND_CONNECT_TIMEOUT);
        let timed_out = |_| End::Failed("timed out while connecting".into());
        let probe =
            timeout(limit, self.open(peer, secret, random_tie()?)).await.map_err(timed_out)??;
        drop(probe);
        timeout(limit, self.open(peer, secret, self.all.tie)).await.map_err(timed_out)?
    }

    async fn open(
        &self,
        peer: SocketAddr,
        secret: Option<&[u8]>,
        tie: Nonce,
    ) -> Result<Connection<'_>, End> {
        let all = &*self.all;
        let socket = connect_bound(peer).await?;
        let (own, second) = (socket.local_addr()?, TcpSocket::from_std_stream(socket.try_clone()?));
        let own = SocketAddr::new(own.ip().to_canonical(), own.port()).to_string();
        let mut output = Vec::new();
        let hello: Vec<_> = [b"1", all.name.as_bytes()].into_iter().chain(secret).collect();
        Command::Hello.encode(&hello, b"", &mut output);
        Command::Exit { tie, delay: all.delay }.encode(&[own.as_bytes()], b"", &mut output);
        let mut connection = Connection {
            stream: all.tcp.secure(self.address.clone(), TcpStream::from_std(socket)?).await?,
            guard: ResetOnDrop::new(all, second),
            input: Lines::default(),
            output,
            is_accepted: false,
            is_pinged: false,
            due: Instant::now() + PING_EVERY,
            unanswered: Vec::new(),
            sent: BTreeSet::new(),
            resend_at: Instant::now(),
        };
        while !connection.is_accepted {
            poll_fn(|cx| connection.poll_exchange(cx)).await?;
        }
        Ok(connection)
    }
}

fn random_tie() -> io::Result<Nonce> {
    let mut random = [0; 16];
    getrandom::fill(&mut random)?;
    Ok(Nonce::new(true, &random, 0))
}

/// The bind keeps a proxy on this machine from getting the same port.
async fn connect_bound(peer: SocketAddr) -> io::Result<std::net::TcpStream> {
    let (socket, any): (_, IpAddr) = match peer {
        SocketAddr::V4(_) => (TcpSocket::new_v4()?, Ipv4Addr::UNSPECIFIED.into()),
        SocketAddr::V6(_) => (TcpSocket::new_v6()?, Ipv6Addr::UNSPECIFIED.into()),
    };
    socket.set_zero_linger()?;
    socket.set_nodelay(true)?;
    socket.bind((any, 0).into())?;
    socket.connect(peer).await?.into_std()
}

struct Connection<'a> {
    /// Is never shut down, because that would send a FIN.
    stream: Box<dyn Stream>,
    guard: ResetOnDrop<'a>,
    input: Lines,
    output: Vec<u8>,
    is_accepted: bool,
    is_pinged: bool,
    /// The time of the next ping, or the limit for its answer.
    due: Instant,
    /// Oldest first, because an error names only the key.
    unanswered: Vec<Untie>,
    /// The unties that wait for `resend_at`.
    sent: BTreeSet<Untie>,
    resend_at: Instant,
}

impl Connection<'_> {
    async fn serve(mut self, check: &Notify) -> Result<!, End> {
        let mut newly_owed = self.guard.all.newly_owed.subscribe();
        loop {
            let owes = self.send_unties();
            let wake_at = if owes { self.due.min(self.resend_at) } else { self.due };
            let signal = unless(check.notified(), timeout_at(wake_at, newly_owed.changed()));
            // Input comes first, so that after a stall a node that has answered does not look silent.
            let must_check = match unless(poll_fn(|cx| self.poll_exchange(cx)), signal).await {
                Ok(signal) => signal.is_err(),
                Err(exchange) => exchange.map(|()| false)?,
            };
            let is_due = Instant::now() >= self.due;
            if self.is_pinged && is_due {
                return Err(End::Failed("the server did not answer a ping for 2 seconds".into()));
            }
            if !self.is_pinged && (is_due || must_check) {
                Command::Ping.encode(&[b"lifeline"], b"", &mut self.output);
                (self.is_pinged, self.due) = (true, Instant::now() + ANSWER_WITHIN);
            }
        }
    }

    /// Returns whether any untie is owed.
    fn send_unties(&mut self) -> bool {
        let Some(state) = self.guard.all.state() else { return false };
        if self.sent.is_empty() || Instant::now() >= self.resend_at {
            self.sent.clear();
            self.resend_at = Instant::now() + UNTIE_EVERY;
        }
        for untie @ (token, key) in state.owed.iter().take(MAX_UNANSWERED) {
            if self.unanswered.len() < MAX_UNANSWERED && self.sent.insert(untie.clone()) {
                Command::Untie { token: *token }.encode(&[key.as_bytes()], b"", &mut self.output);
                self.unanswered.push(untie.clone());
            }
        }
        !state.owed.is_empty()
    }

    /// Writes the output, and is ready when it has handled some input.
    fn poll_exchange(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), End>> {
        let mut stream = Pin::new(&mut self.stream);
        while !self.output.is_empty()
            && let Poll::Ready(written @ 1..) = stream.as_mut().poll_write(cx, &self.output)?
        {
            self.output.drain(..written);
        }
        _ = stream.as_mut().poll_flush(cx)?;
        let mut buffer = [0; 4096];
        let mut buffer = ReadBuf::new(&mut buffer);
        ready!(stream.poll_read(cx, &mut buffer))?;
        Poll::Ready(self.received(buffer.filled()))
    }

    fn received(&mut self, data: &[u8]) -> Result<(), End> {
        if data.is_empty() {
            return Err(End::Failed("closed by the server".into()));
        }
        let mut lines = mem::take(&mut self.input);
        lines.feed(data);
        while let Some(line) = lines.next() {
            self.answered(Answer::parse(line).ok_or_else(out_of_step)?)?;
        }
        self.input = lines;
        if self.input.overflowed() { Err(out_of_step()) } else { Ok(()) }
    }

    fn answered(&mut self, Answer { op, key, reply }: Answer<'_>) -> Result<(), End> {
        match reply {
            _ if op == b'U' => return self.untie_answered(key, &reply),
            _ if op == b'P' => (self.is_pinged, self.due) = (false, Instant::now() + PING_EVERY),
            Reply::Welcome(..) => {}
            Reply::Lifeline { is_direct: true } => self.is_accepted = true,
            Reply::Lifeline { is_direct: false } => return Err(End::Indirect),
            Reply::Refused(refusal) => {
                return Err(match refusal.code {
                    b"unknown-op" => End::Refused("the server does not offer the profile exit"),
                    b"limit" => End::Refused("the server has reached a limit on connections"),
                    _ => End::Failed(format!("the server answered {refusal}")),
                });
            }
            _ => return Err(out_of_step()),
        }
        Ok(())
    }

    fn untie_answered(&mut self, key: &[u8], reply: &Reply<'_>) -> Result<(), End> {
        let oldest = self.unanswered.iter().position(|(_, other)| other.as_bytes() == key);
        let untie = self.unanswered.remove(oldest.ok_or_else(out_of_step)?);
        match *reply {
            Reply::Untied { token } if token != untie.0 => return Err(out_of_step()),
            Reply::Untied { .. }
            | Reply::Refused(Refusal { code: b"not-held" | b"forbidden", .. }) => {
                self.guard.all.untied(&untie);
            }
            _ => {}
        }
        Ok(())
    }
}

fn out_of_step() -> End {
    End::Failed("the server sent a line that answers no request".into())
}
