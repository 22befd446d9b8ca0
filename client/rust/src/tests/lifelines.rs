//! The probe before a lifeline and its end, against a scripted node on loopback (SPEC.md 13.29).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::cluster::Cluster;
use super::{HOUR, ms};
use crate::Client;
use crate::driver::lifeline::Lifelines;
use crate::driver::transport::Tcp;
use crate::machine::Settings;
use crate::machine::address::Address;

const PATIENCE: Duration = Duration::from_secs(60);
const TIE: &str = "exit-0000000000000000";

struct Node {
    listener: TcpListener,
    address: Address,
    lifelines: Arc<Lifelines>,
}

impl Node {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = Address::from(listener.local_addr().unwrap());
        let settings = Settings {
            addresses: vec![address.clone()],
            name: "test".into(),
            default_name: "test".into(),
            max_hold: None,
            is_tied: true,
            only_listed: false,
            retry_for: None,
            connect_timeout: PATIENCE,
            has_hook: false,
            fast_release: false,
            random: [0; 16],
        };
        let reports = crate::driver::log::Reports::new(None);
        let lifelines =
            Lifelines::start(&settings, Duration::ZERO, Tcp::default(), &reports).unwrap();
        Self { listener, address, lifelines }
    }

    /// Answers the `X` of the next connection. Returns that connection and its tie.
    async fn answer(&self, verdict: &str) -> (BufReader<TcpStream>, String) {
        answer(&self.listener, verdict).await
    }

    /// Answers a connection that the client must then reset, without a further line.
    async fn answer_last(&self, verdict: &str) -> String {
        let (mut stream, tie) = self.answer(verdict).await;
        assert_eq!(read(&mut stream).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        tie
    }

    async fn assert_no_dial(&self) {
        assert!(timeout(ms(300), self.listener.accept()).await.is_err());
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.lifelines.close();
    }
}

pub async fn answer(listener: &TcpListener, verdict: &str) -> (BufReader<TcpStream>, String) {
    let (stream, _) = timeout(PATIENCE, listener.accept()).await.unwrap().unwrap();
    let mut stream = BufReader::new(stream);
    assert_eq!(read(&mut stream).await.unwrap(), "H 1 test\n");
    let line = read(&mut stream).await.unwrap();
    let fields: Vec<_> = line.split(' ').collect();
    let address = listener.local_addr().unwrap();
    let answers = format!("H 1 {address} exit\nX {} {verdict}\n", fields[1]);
    stream.write_all(answers.as_bytes()).await.unwrap();
    (stream, fields[2].into())
}

pub async fn read(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    timeout(PATIENCE, stream.read_line(&mut line)).await.unwrap()?;
    Ok(line)
}

#[tokio::test]
async fn each_attempt_begins_with_a_probe_that_has_a_new_tie_and_no_untie() {
    let node = Node::start().await;
    node.lifelines.untie(&"door".into(), 7);
    let mut ties = vec![TIE.to_string()];
    for _ in 0..2 {
        let probe_tie = node.answer_last("direct").await;
        assert!(!ties.contains(&probe_tie), "{probe_tie}");
        ties.push(probe_tie);
        let (mut lifeline, tie) = node.answer("direct").await;
        assert_eq!(tie, TIE);
        assert_eq!(read(&mut lifeline).await.unwrap(), "U door 7\n");
    }
}

#[tokio::test]
async fn address_is_never_tried_again_after_indirect() {
    for verdicts in [&["indirect"][..], &["direct", "indirect"]] {
        let node = Node::start().await;
        for verdict in verdicts {
            node.answer_last(verdict).await;
        }
        node.lifelines.check(node.address.clone(), true);
        node.assert_no_dial().await;
        node.lifelines.give_up(&node.address);
        node.lifelines.check(node.address.clone(), false);
        node.assert_no_dial().await;
    }
}

#[tokio::test]
async fn closed_client_unties_a_resumed_lock_and_resets_its_lifeline_with_the_last_lock() {
    for detaches in [true, false] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (cluster, _) = Cluster::start().await;
        cluster.state().active = Some(address.port());
        let builder = Client::builder(address.to_string()).name("test");
        let builder = builder.retry_for(PATIENCE).connect_timeout(PATIENCE);
        let first = cluster.connect(builder.clone()).await;
        let (key, token) = first.acquire("door").lease(HOUR).await.unwrap().detach().unwrap();

        let second = cluster.connect(builder.free_after_exit(Duration::ZERO)).await;
        let _probe = answer(&listener, "direct").await;
        let (mut lifeline, _) = answer(&listener, "direct").await;
        let resumed = second.acquire(key).lease(HOUR).resume(token).await.unwrap();
        let outstanding = second.acquire("gate").lease(HOUR).await.unwrap();
        if detaches {
            resumed.detach().unwrap();
        }
        let untie = async {
            let line = read(&mut lifeline).await.unwrap();
            assert_eq!(line, format!("U door {token}\n"));
            lifeline.write_all(line.as_bytes()).await.unwrap();
        };
        tokio::join!(second.close(), untie);

        // On a slow machine, the untie is repeated.
        let mut reset = std::pin::pin!(async {
            loop {
                match read(&mut lifeline).await {
                    Ok(line) => assert!(line.starts_with('U'), "{line:?}"),
                    Err(error) => return error.kind(),
                }
            }
        });
        assert!(timeout(ms(200), &mut reset).await.is_err());
        drop(outstanding);
        assert_eq!(reset.await, io::ErrorKind::ConnectionReset);
        assert_eq!((cluster.holder("door"), cluster.holder("gate")), (Some(token), None));
    }
}
