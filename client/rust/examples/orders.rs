//! Ships each order once, however many workers run. Start several with the same directory:
//!
//!     cargo run --example orders -- 127.0.0.1:5625 ./receipts

use std::error::Error;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use stile_lock::{Client, Lock};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, addresses, receipts] = &env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: orders ADDRESSES DIRECTORY".into());
    };
    fs::create_dir_all(receipts)?;
    let locks = Client::connect(addresses).await?;
    for order in 1..=10 {
        let receipt = Path::new(receipts).join(order.to_string());
        locks
            .acquire(format!("orders/{order}"))
            .run(async |lock| ship(lock, &receipt).await)
            .await?;
    }
    Ok(())
}

/// Without the lock, two workers could both find the receipt missing.
async fn ship(lock: &Lock, receipt: &Path) -> Result<(), Box<dyn Error>> {
    if receipt.try_exists()? {
        return Ok(());
    }
    // A worker can fail after the carrier has accepted the order, so it leaves a draft first.
    let draft = receipt.with_extension("draft");
    if draft.try_exists()? {
        let advice = format!("ask the carrier, and then rename or remove {}", draft.display());
        return Err(format!("{} may have been shipped: {advice}", lock.key()).into());
    }
    fs::write(&draft, lock.token().to_string())?;
    tokio::time::sleep(Duration::from_millis(50)).await; // The call to the carrier.
    fs::rename(draft, receipt)?;
    println!("shipped {}", lock.key());
    Ok(())
}
