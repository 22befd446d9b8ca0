//! PostgreSQL writes that refuse a client that lost its lock without noticing (SPEC.md 8.3).
//!
//! Each row keeps the greatest token that has written it:
//!
//! ```sql
//! ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;
//! ```

use std::fmt;

use tokio_postgres::GenericClient;
use tokio_postgres::types::ToSql;

use crate::Lock;

/// The name of a column and a value. The name becomes part of the statement as it is.
pub type Column<'a> = (&'static str, &'a (dyn ToSql + Sync));

/// Applies `changes` to the row that matches `row`, unless a greater token has written it.
///
/// `db` is a client or a transaction. The token of a [shared](Lock::is_shared) lock is checked but
/// not stored, because all its holders may write (SPEC.md 8.5).
///
/// If the new values depend on the old ones, call this without changes before you read. That
/// stores the token, so an earlier holder can't write between your read and your write.
///
/// ```no_run
/// # use stile_lock::{Lock, fence};
/// # async fn example(db: tokio_postgres::Client, lock: Lock) -> Result<(), fence::Error> {
/// fence::update(&db, &lock, "doc", &[("id", &7)], &[("body", &"new text")]).await
/// # }
/// ```
///
/// # Errors
///
/// [`Error::Stale`] if no row was changed. Roll your transaction back then.
pub async fn update(
    db: &impl GenericClient,
    lock: &Lock,
    table: &'static str,
    row: &[Column<'_>],
    changes: &[Column<'_>],
) -> Result<(), Error> {
    if row.is_empty() {
        return Err(Error::NoCondition);
    }
    let token = lock.token();
    let fence = i64::try_from(token).map_err(|_| Error::TokenTooLarge(token))?;
    let stored = if lock.is_shared() { "fence" } else { "$1" };
    let mut values: Vec<&(dyn ToSql + Sync)> = vec![&fence];
    let mut sql = format!("UPDATE {table} SET fence = {stored}");
    for &(column, value) in changes {
        values.push(value);
        sql += &format!(", {column} = ${}", values.len());
    }
    sql += " WHERE fence <= $1";
    for &(column, value) in row {
        values.push(value);
        sql += &format!(" AND {column} = ${}", values.len());
    }
    match db.execute(&sql, &values).await.map_err(Error::Database)? {
        0 => Err(Error::Stale(token)),
        _ => Ok(()),
    }
}

/// The reason why an [`update`] failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// A greater token than this one has written the row, or the row does not exist.
    Stale(u64),
    /// The token does not fit a `BIGINT`. The tokens of `stiled` always fit.
    TokenTooLarge(u64),
    /// `row` is empty, so the statement would have changed the whole table.
    NoCondition,
    /// The statement failed.
    Database(tokio_postgres::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stale(token) => write!(f, "the row has a token above {token}, or does not exist"),
            Self::TokenTooLarge(token) => write!(f, "token {token} does not fit a BIGINT"),
            Self::NoCondition => f.write_str("`row` must name at least one column"),
            Self::Database(_) => f.write_str("the fenced update failed in the database"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Database(error) => Some(error),
            _ => None,
        }
    }
}
