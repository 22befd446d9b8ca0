//! Three servers in memory. They share one lock table, as if replication were perfect.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::ms;
use super::table::Table;
use crate::address::Address;
use crate::transport::{Connection, Dial, Dialling, Stream};
use crate::{Builder, Client};

/// The servers, which tests name by their ports.
pub const ADDRESSES: &str = "server:1,server:2,server:3";

struct Conn {
    server: u16,
    answers: mpsc::UnboundedSender<(Instant, String)>,
}

#[derive(Default)]
pub struct State {
    pub table: Table,
    pub active: Option<u16>,
    /// Servers that refuse connections.
    pub down: Vec<u16>,
    /// How long an answer takes.
    pub latency: Duration,
    /// All requests that the active server has read.
    pub requests: Vec<String>,
    paused_until: BTreeMap<u16, Instant>,
    conns: BTreeMap<usize, Conn>,
    last_conn: usize,
    clients: u8,
}

impl State {
    fn read(&mut self, conn: usize, line: String) {
        let Some(&Conn { server, .. }) = self.conns.get(&conn) else { return };
        let fields: Vec<_> = line.split(' ').collect();
        let answer = match (fields[0], fields[1], self.active) {
            ("H", ..) => format!("H 1 server:{server} keep,resume"),
            ("P", ..) => line,
            (op, key, None) => format!("E {op} {key} no-active"),
            (op, key, Some(active)) if active != server => format!("M {op} {key} server:{active}"),
            _ => {
                self.table.request(conn, &fields);
                self.requests.push(line);
                return self.flush();
            }
        };
        self.table.answers.push((conn, answer));
        self.flush();
    }

    fn flush(&mut self) {
        for (conn, line) in self.table.answers.drain(..) {
            _ = self.conns[&conn].answers.send((Instant::now() + self.latency, line + "\n"));
        }
    }

    fn disconnect(&mut self, select: impl Fn(usize, &Conn) -> bool) {
        for (id, _) in self.conns.extract_if(.., |&id, conn| select(id, conn)) {
            self.table.disconnect(id);
        }
    }
}

#[derive(Clone)]
pub struct Cluster(Arc<Mutex<State>>);

impl Cluster {
    /// Returns a cluster in which server 1 is active, and a client of it.
    pub async fn start() -> (Self, Client) {
        let state = State { active: Some(1), latency: ms(1), ..State::default() };
        let cluster = Self(Arc::new(Mutex::new(state)));
        tokio::spawn(cluster.clone().run_timers());
        let client = cluster.connect(Client::builder(ADDRESSES)).await;
        (cluster, client)
    }

    pub async fn connect(&self, builder: Builder) -> Client {
        self.state().clients += 1;
        let random = [self.state().clients; 16];
        builder.connect_with(self.clone(), random).await.unwrap()
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub fn holder(&self, key: &str) -> Option<u64> {
        self.state().table.holder(key)
    }

    pub fn connections(&self) -> usize {
        self.state().conns.len()
    }

    /// Returns the ops of all requests that the active server has read.
    pub fn ops(&self) -> String {
        self.state().requests.iter().map(|line| &line[..1]).collect()
    }

    /// Closes the connections of a server. Answers on their way are lost.
    pub fn reset(&self, server: u16) {
        self.state().disconnect(|_, conn| conn.server == server);
    }

    pub fn hand_off(&self, server: u16) {
        let mut state = self.state();
        if state.active.replace(server) != Some(server) {
            state.table.redirect_waiters(server);
            state.flush();
        }
    }

    pub fn kill_all(&self) {
        self.state().down = vec![1, 2, 3];
        self.state().disconnect(|_, _| true);
    }

    /// Stops a server from reading and writing for a while.
    pub fn pause(&self, server: u16, duration: Duration) {
        self.state().paused_until.insert(server, Instant::now() + duration);
    }

    /// Waits for cleanups in the background, and checks that both sides have forgotten everything.
    pub async fn assert_clean(&self, client: &Client) {
        sleep(ms(6000)).await;
        let state = self.state();
        assert!(state.table.is_empty(), "a lock or a waiter is left: {:#?}", state.requests);
        let client = client.shared().lock();
        assert_eq!((client.machine.footprint(), client.callers.len()), (0, 0));
    }

    async fn run_timers(self) {
        while Arc::strong_count(&self.0) > 1 {
            sleep(ms(20)).await;
            self.state().table.tick();
            self.state().flush();
        }
    }

    async fn running(&self, server: u16) {
        let until = self.state().paused_until.get(&server).copied();
        if let Some(until) = until {
            sleep_until(until).await;
        }
    }

    async fn serve(self, server: u16, stream: DuplexStream) {
        let (answers, mut queued) = mpsc::unbounded_channel();
        self.state().last_conn += 1;
        let id = self.state().last_conn;
        self.state().conns.insert(id, Conn { server, answers });
        let (reader, mut writer) = tokio::io::split(stream);
        let read = async {
            let mut lines = BufReader::new(reader).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                self.running(server).await;
                self.state().read(id, line);
            }
        };
        let write = async {
            while let Some((at, line)) = queued.recv().await {
                sleep_until(at).await;
                self.running(server).await;
                if queued.is_closed() || writer.write_all(line.as_bytes()).await.is_err() {
                    break;
                }
            }
        };
        tokio::select! { biased; () = write => {}, () = read => {} }
        self.state().disconnect(|conn, _| conn == id);
    }
}

impl Dial for Cluster {
    fn dial(&self, peer: Address, _listed: bool) -> Dialling {
        let cluster = self.clone();
        Box::pin(async move {
            if cluster.state().down.contains(&peer.port) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            // The buffer is small, so that lines are cut and writes have to wait.
            let (client, server) = tokio::io::duplex(100);
            tokio::spawn(cluster.serve(peer.port, server));
            Ok(Connection { stream: Box::new(client), peer, secret: None })
        })
    }
}

impl Stream for DuplexStream {
    fn discard_unsent(&self) {}
}
