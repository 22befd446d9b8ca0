//! Leaves `main` at SIGTERM, while its work still runs. The argument `exit` turns on
//! `free_after_exit`. With `close`, `main` closes the client.

use std::process::{Command, ExitStatus};
use tokio::signal::unix::{SignalKind, signal};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Result<()> {
    let mut sigterm = signal(SignalKind::terminate())?;
    let mut builder = stile_lock::Builder::from_env();
    if std::env::args().any(|arg| arg == "exit") {
        builder = builder.free_after_exit(std::time::Duration::ZERO);
    }
    let locks = builder.connect().await?;
    let job = async {
        let lock = locks.acquire("report").await?;
        let work = tokio::task::spawn_blocking(move || {
            let status = publish_report();
            drop(lock); // This line makes the closure own the guard.
            status
        });
        work.await?
    };
    tokio::select! {
        status = job => println!("publish.sh ended with {}", status?),
        _ = sigterm.recv() => {}
    }
    if std::env::args().any(|arg| arg == "close") {
        locks.close().await;
    }
    Ok(()) // Tokio waits for the blocking task before the process exits.
}

fn publish_report() -> Result<ExitStatus> {
    let report = std::fs::read_to_string("report.txt")?;
    Ok(Command::new("sh").args(["publish.sh", &report]).status()?)
}
