async fn sign(locks: &stile_lock::Client, db: &tokio_postgres::Client) -> Result<(), Box<dyn std::error::Error>> {
    use stile_lock::fence;

    locks.acquire("doc/7").run(async |lock| {
        fence::update(db, lock, "doc", &[("id", &7)], &[]).await?; // before you read: shuts out earlier holders
        let body: String = db.query_one("SELECT body FROM doc WHERE id = 7", &[]).await?.get(0);
        let signed = body + " Signed.";
        fence::update(db, lock, "doc", &[("id", &7)], &[("body", &signed)]).await?;
        Ok(())
    }).await
}
