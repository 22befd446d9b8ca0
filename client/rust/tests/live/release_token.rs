//! The release of a lock by its key and token, with what only real servers have.

use std::fs;

use stile_lock::{ErrorKind, Result};

use crate::support::{Dir, HOUR, Node};

#[test]
fn only_the_permit_with_the_token_ends() -> Result<()> {
    let node = Node::start();
    let (locks, other) = (node.client(), node.client());
    let permit = locks.acquire("crawler").share(3).lease(HOUR);
    let (own, foreign, kept) = (permit.clone().lock()?, permit.clone().lock()?, permit.lock()?);
    locks.release("crawler", own.token())?;
    other.release("crawler", foreign.token())?;
    assert_eq!((own.is_held(), foreign.is_held(), kept.is_held()), (false, true, true));
    let holder = other.holder("crawler")?.unwrap();
    assert_eq!((holder.token, holder.holders), (kept.token(), 1));
    assert_eq!(foreign.blocking_keep(HOUR).unwrap_err().kind(), ErrorKind::LeaseLost);
    Ok(())
}

#[test]
fn account_at_its_max_held_can_release() -> Result<()> {
    let dir = Dir::new();
    fs::write(dir.0.join("secret"), "open-sesame-open-sesame\n").unwrap();
    let accounts = "jobs:\n  secret-file: secret\n  keys: [jobs/]\n  max-held: 1\n";
    fs::write(dir.0.join("accounts"), accounts).unwrap();
    let node = Node::start_in(dir, "--accounts-file ./accounts");
    let locks = node.builder().secret_file(node.dir.0.join("secret")).connect_blocking()?;
    let (key, token) = locks.acquire("jobs/1").lease(HOUR).lock()?.detach()?;
    assert!(locks.acquire(&key).resume(token).unwrap_err().is_over_quota());
    locks.release(key, token)?;
    locks.acquire("jobs/2").lock()?.blocking_release()
}

#[test]
fn blocking_work_hears_that_its_lock_was_released() {
    let node = Node::start();
    let locks = node.client();
    let result = locks.acquire("door").lease(HOUR).run(|lock| {
        locks.release(lock.key(), lock.token()).unwrap();
        assert!(!lock.is_held());
        Result::<()>::Ok(())
    });
    assert!(result.unwrap_err().to_string().ends_with("released by its key and token"));
    node.assert_released("door");
}
