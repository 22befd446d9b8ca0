async fn sign(locks: &stile_lock::Client, db: &mut tokio_postgres::Client) -> Result<(), Box<dyn std::error::Error>> {
    use stile_lock::fence;

    locks.acquire("doc/7").run(async |lock| {
        fence::update(db, lock, "doc", &[("id", &7)], &[]).await?; // before you read: shuts out earlier holders
        let transaction = db.transaction().await?;
        let body: String = transaction.query_one("SELECT body FROM doc WHERE id = 7", &[]).await?.get(0);
        let signed = body + " Signed.";
        fence::update(&transaction, lock, "doc", &[("id", &7)], &[("body", &signed)]).await?;
        transaction.commit().await?; // inside the lock, or the next holder could read the old row
        Ok(())
    }).await
}
