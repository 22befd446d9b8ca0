//! A client that is closed at a bad moment does no harm (SPEC.md 13.31).

use std::net::TcpStream;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::Duration;

use stile_lock::blocking::Client;
use stile_lock::{Builder, EventKind};
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;

use crate::support::{HOUR, Node, PATIENCE};

#[test]
fn hook_closes_the_client() {
    let node = Node::start();
    for kind in [EventKind::Wait, EventKind::Loss, EventKind::Hold] {
        let client = Arc::new(OnceLock::<Client>::new());
        let (own, (closed, closings)) = (Arc::downgrade(&client), mpsc::channel());
        let builder = node.builder().on_event(move |event| {
            if let Some(client) = own.upgrade().filter(|_| event.kind == kind) {
                client.wait().close();
                _ = closed.send(());
            }
        });
        let locks = client.get_or_init(|| builder.connect_blocking().unwrap());
        // The client's own thread reports the loss, and the end of the hold.
        let lock = locks.acquire("door").lease(HOUR).max_hold(Duration::from_millis(200)).lock();
        if closings.recv_timeout(PATIENCE).is_err() {
            std::mem::forget((lock, client)); // Dropping them would wait for the client's thread.
            panic!("close hangs at {kind:?}");
        }
        drop(lock);
        node.assert_released("door");
    }
}

#[test]
fn dial_that_hangs_holds_up_neither_the_client_nor_its_runtime() {
    let (node, runtime) = (Node::start(), Runtime::new().unwrap());
    // With a full queue, a listener neither accepts nor refuses a connection.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = runtime.block_on(async { socket.listen(0) }).unwrap();
    let deaf = listener.local_addr().unwrap();
    let _queued = TcpStream::connect(deaf).unwrap();
    let builder = stile_lock::Client::builder(format!("{},{deaf}", node.address));
    let builder = builder.connect_timeout(HOUR).free_after_exit(Duration::ZERO);

    let program = |builder: Builder| {
        let work = async { builder.connect().await?.acquire("door").await?.release().await };
        Runtime::new().unwrap().block_on(work).unwrap();
    };
    let (ended, ends) = mpsc::channel();
    thread::spawn(move || {
        program(builder.clone().dedicated_thread(false));
        program(builder.clone().dedicated_thread(true));
        drop(builder.connect_blocking().unwrap());
        ended.send(())
    });
    ends.recv_timeout(PATIENCE).unwrap();
}
