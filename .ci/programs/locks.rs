//! README.md says what this program does.
use std::time::Duration;

use stile_lock::{Client, ErrorKind, Lock, Result};

fn print(lock: Lock) -> Lock {
    println!("{}", lock.token());
    lock
}

fn busy(result: Result<Lock>) {
    assert_eq!(result.expect_err("a held key was granted").kind(), ErrorKind::NotGranted);
}

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let locks = Client::connect(&args[1]).await?;
    let acquire = || locks.acquire(&args[2]).wait(Duration::from_secs(20));

    let first = print(acquire().lease(Duration::from_secs(3)).await?);
    busy(acquire().wait(Duration::from_millis(3500)).await);
    let (waiter, released) = tokio::join!(acquire(), async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        first.release().await
    });
    released?;
    print(waiter?).release().await?;

    let (a, b) = (print(acquire().share(2).await?), print(acquire().share(2).await?));
    busy(acquire().share(2).wait(Duration::from_secs(1)).await);
    a.release().await?;
    b.release().await?;
    print(acquire().await?).release().await
}
