use std::error::Error;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::{fs, thread};

use stile_lock::{Lock, fence};
use tokio::net::UnixStream;
use tokio_postgres::{Config, NoTls};

use crate::support::{Dir, Node, PATIENCE, run};

include!("../programs/sign.rs");

const NOBODY: u32 = 65534;

/// A server process, which stops when this is dropped.
struct Server(Child);

impl Server {
    /// Waits until the server logs `marker`.
    fn start(command: &mut Command, marker: &'static str) -> Self {
        let child = command.stderr(Stdio::piped()).spawn();
        let mut server = Self(child.unwrap_or_else(|error| panic!("{command:?}: {error}")));
        let log = BufReader::new(server.0.stderr.take().unwrap());
        let (sender, ready) = std::sync::mpsc::channel();
        thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                println!("{line}");
                if line.contains(marker) {
                    _ = sender.send(());
                }
            }
        });
        ready.recv_timeout(PATIENCE).expect("the server did not start");
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Unlike SIGKILL, this lets PostgreSQL stop its children.
        _ = Command::new("sh").arg("-c").arg(format!("kill -INT {}", self.0.id())).status();
        _ = self.0.wait();
    }
}

/// Starts PostgreSQL with a socket in `dir`.
fn postgres(dir: &Dir) -> Server {
    // Debian keeps the programs out of the PATH, and they refuse to run as root.
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let bin = versions.map(|version| version.path().join("bin")).max().unwrap_or_default();
    let is_root = dir.0.metadata().unwrap().uid() == 0;
    let command = |program, args| -> Command {
        let mut command = dir.command(bin.join(program), args);
        if is_root {
            chown(&dir.0, Some(NOBODY), None).unwrap();
            command.uid(NOBODY);
        }
        command
    };
    run(&mut command("initdb", "-D data -U postgres -A trust --no-sync --no-locale"));
    let mut serve = command("postgres", "-D data -F -p 5432 --listen_addresses= -k");
    Server::start(serve.arg(&dir.0), "ready to accept connections")
}

#[tokio::test]
async fn postgres_refuses_stale_holders() -> Result<(), Box<dyn Error>> {
    let (node, dir) = (Node::start(), Dir::new());
    let _server = postgres(&dir);
    let socket = UnixStream::connect(dir.0.join(".s.PGSQL.5432")).await?;
    let (db, connection) = Config::new().user("postgres").connect_raw(socket, NoTls).await?;
    tokio::spawn(connection);
    db.batch_execute("CREATE TABLE doc (id INT, body TEXT, fence BIGINT NOT NULL DEFAULT 0)")
        .await?;
    db.batch_execute("INSERT INTO doc VALUES (7, 'first'), (8, 'other')").await?;
    let write = async |lock: &Lock, body: &str| {
        fence::update(&db, lock, "doc", &[("id", &7)], &[("body", &body)]).await
    };

    // Tokens rise across keys, so these stand for successive holders.
    let locks = node.builder().connect().await?;
    let (old, new) = (locks.acquire("a").await?, locks.acquire("b").await?);
    let shares = [locks.acquire("c").shared().await?, locks.acquire("c").shared().await?];
    write(&old, "old").await?;
    write(&old, "old again").await?;
    fence::update(&db, &new, "doc", &[("id", &7)], &[]).await?;
    write(&shares[1], "later share").await?;
    write(&shares[0], "earlier share").await?;
    assert!(matches!(write(&old, "stale").await, Err(fence::Error::Stale(_))));

    // Each of two statements in one pipeline gets its own count.
    let pipelined = tokio::join!(write(&old, "stale"), write(&shares[0], "earlier share"));
    assert!(matches!(pipelined, (Err(fence::Error::Stale(_)), Ok(()))));
    db.batch_execute("CREATE RULE frozen AS ON UPDATE TO doc DO INSTEAD NOTHING").await?;
    assert!(matches!(write(&new, "swallowed").await, Err(fence::Error::Stale(_))));

    let every_row = fence::update(&db, &new, "doc", &[], &[("id", &7)]).await;
    assert!(matches!(every_row, Err(fence::Error::NoCondition)));

    let rows = db.query("SELECT body, fence FROM doc ORDER BY id", &[]).await?;
    let rows: Vec<(&str, i64)> = rows.iter().map(|row| (row.get(0), row.get(1))).collect();
    assert_eq!(rows, [("earlier share", new.token().try_into()?), ("other", 0)]);

    db.batch_execute("DROP RULE frozen ON doc").await?;
    let mut db = db;
    sign(&locks, &mut db).await?;
    let signed: String = db.query_one("SELECT body FROM doc WHERE id = 7", &[]).await?.get(0);
    assert_eq!(signed, "earlier share Signed.");
    Ok(())
}
