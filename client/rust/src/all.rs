//! Several keys at once (SPEC.md 13.21).

use std::collections::BTreeSet;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::lock::any_lost;
use crate::scoped::{release_after, unless};
use crate::{Acquire, Client, Error, ErrorKind, Lock, Result};

const MAX_KEYS: usize = 1000;

/// A request for several locks: all of them or none. [`Client::acquire_all`] creates it.
///
/// ```no_run
/// # use std::time::Duration;
/// # async fn example(locks: stile_lock::Client) -> stile_lock::Result<()> {
/// let both = locks.acquire_all(["accounts/7", "accounts/1"]).wait(Duration::from_secs(5)).await?;
/// println!("account 7 has the token {:?}", both.get("accounts/7").map(|lock| lock.token()));
/// both.release().await
/// # }
/// ```
///
/// The client acquires the keys one after the other, in the same order in all languages, so two
/// such requests never deadlock. The locks that it has meanwhile are renewed.
///
/// # Errors
///
/// Those of [`Acquire`], and [`ErrorKind::LeaseLost`] if one lock is lost while the call waits for
/// another. After an error, or if the future is dropped, all locks are released.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing until you await it or call a final method such as `run`"]
pub struct AcquireAll<C = Client> {
    pub(crate) keys: BTreeSet<Arc<str>>,
    /// The options for each key.
    pub(crate) each: Acquire<C>,
}

impl Client {
    /// Prepares to acquire 1 to 1,000 keys. Their order and duplicates don't matter.
    #[doc(alias = "lock_all")]
    pub fn acquire_all(&self, keys: impl IntoIterator<Item: AsRef<str>>) -> AcquireAll {
        AcquireAll::new(self.clone(), keys)
    }
}

impl<C> AcquireAll<C> {
    pub(crate) fn new(client: Client, keys: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let keys = keys.into_iter().map(|key| key.as_ref().into()).collect();
        Self { keys, each: Acquire::new(client, "") }
    }

    /// Limits the time for all keys together. By default there is no limit. Zero tries each once.
    pub fn wait(self, wait: Duration) -> Self {
        Self { each: self.each.wait(wait), ..self }
    }

    /// Sets the [lease](Acquire::lease) of each lock.
    pub fn lease(self, lease: Duration) -> Self {
        Self { each: self.each.lease(lease), ..self }
    }

    /// Sets the [value](Acquire::value) of each lock.
    pub fn value(self, value: impl AsRef<[u8]>) -> Self {
        Self { each: self.each.value(value), ..self }
    }

    /// Takes [one of so many permits](Acquire::share) of each key.
    pub fn share(self, permits: u16) -> Self {
        Self { each: self.each.share(permits), ..self }
    }

    /// Takes each key [as a reader](Acquire::shared).
    pub fn shared(self) -> Self {
        Self { each: self.each.shared(), ..self }
    }
}

impl AcquireAll {
    /// Returns the locks, or `None` if others hold one of them, as [`Acquire::if_free`] does.
    pub async fn if_free(mut self) -> Result<Option<Locks>> {
        self.each.options.wait.get_or_insert_default();
        match self.await {
            Err(error) if error.kind() == ErrorKind::NotGranted => Ok(None),
            result => result.map(Some),
        }
    }

    /// Runs `work` under the locks, as [`Acquire::run`] does. The loss of any one stops it.
    pub async fn run<T, E: From<Error>>(
        mut self,
        work: impl AsyncFnOnce(&Locks) -> Result<T, E>,
    ) -> Result<T, E> {
        self.each.options.scoped = true;
        let client = self.each.client.clone();
        let locks = self.await?;
        let result = unless(locks.lost(), async { work(&locks).await }).await?;
        release_after(result, &client, locks.release()).await
    }

    async fn acquire(self) -> Result<Locks> {
        let Self { keys, each } = self;
        if !(1..=MAX_KEYS).contains(&keys.len()) {
            let count = keys.len();
            return Err(Error::invalid(format!(
                "cannot acquire {count} keys: expected 1 to 1,000"
            )));
        }
        let requests: Vec<_> =
            keys.into_iter().map(|key| Acquire { key, ..each.clone() }).collect();
        for request in &requests {
            request.validate().map_err(|error| error.context("acquire", &request.key))?;
        }
        let (client, mut locks) = (&each.client, Vec::new());
        let deadline = each.options.wait.map(|wait| client.now() + wait);
        let mut loss = client.shared().call(|_, _| {});
        for mut request in requests {
            request.options.wait = deadline.map(|deadline| deadline.saturating_sub(client.now()));
            let lock = match unless(&mut loss, request.into_future()).await {
                Ok(lock) => lock?,
                Err(loss) => return Err(loss.expect_err("a watch of locks ends with the reason")),
            };
            client.shared().input(|machine| machine.watch(loss.id, lock.id));
            locks.push(lock);
        }
        Ok(Locks(locks))
    }
}

impl IntoFuture for AcquireAll {
    type Output = Result<Locks>;
    type IntoFuture = Pin<Box<dyn Future<Output = Result<Locks>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.acquire())
    }
}

/// The locks of an [`AcquireAll`], as a slice in the order of their keys. Dropping it releases all.
#[derive(Debug)]
#[must_use = "dropping the guard releases the locks"]
pub struct Locks(Vec<Lock>);

impl Locks {
    /// Returns the lock of one key, which has the token.
    pub fn get(&self, key: &str) -> Option<&Lock> {
        self.0.binary_search_by_key(&key, Lock::key).ok().map(|index| &self.0[index])
    }

    /// Returns whether all locks are [still held](Lock::is_held).
    pub fn is_held(&self) -> bool {
        self.0.iter().all(Lock::is_held)
    }

    /// Waits until one of the locks is [not held any more](Lock::lost), and returns the reason.
    pub fn lost(&self) -> impl Future<Output = Error> + Send + use<> {
        any_lost(&self.0[0].client, self.0.iter().map(|lock| lock.id).collect::<Vec<_>>())
    }

    /// [Releases](Lock::release) all locks, also if some of the releases fail.
    ///
    /// # Errors
    ///
    /// The error has the kind of the first failure, and the messages of all.
    pub async fn release(mut self) -> Result<()> {
        let mut errors = Vec::new();
        for call in self.0.iter_mut().map(Lock::start_release).collect::<Vec<_>>() {
            errors.extend(call.await.err());
        }
        errors.into_iter().reduce(Error::and).map_or(Ok(()), Err)
    }
}

impl Deref for Locks {
    type Target = [Lock];

    fn deref(&self) -> &[Lock] {
        &self.0
    }
}
