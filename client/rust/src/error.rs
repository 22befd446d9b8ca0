use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::machine::holding::Holding;
use crate::machine::wire::Refusal;

/// A result whose error is this crate's [`Error`] by default.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a call failed.
///
/// Match on [`kind`](Self::kind). The message is for people: it names the key and, where that
/// helps, the state of each server.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    message: String,
    code: Option<Box<str>>,
    may_have_happened: bool,
    /// The caller's wait for a release is over, and the release goes on.
    pub(crate) is_overdue: bool,
    is_already_resumed: bool,
    /// Every address is refused, which no retry cures (SPEC.md 13.35).
    pub(crate) needs_tls: bool,
    pub(crate) holding: Option<Box<Holding>>,
    /// Why the client can't go on.
    cause: Option<Arc<Error>>,
}

/// The category of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The wait ended while others held the lock.
    NotGranted,
    /// The wait ended before a server decided. The lock may be free.
    Unanswered,
    /// The lock is not held any more. Another client may hold it now.
    LeaseLost,
    /// No server could be reached, none accepted the secret or the certificate, or the secret needs
    /// TLS or [`plaintext`](crate::Builder::plaintext).
    NoConnection,
    /// Servers answered, but none of them is active.
    NoActive,
    /// A server refused the request. [`Error::code`] says why.
    Refused,
    /// No server confirmed a release or a record in time. The client goes on sending the release of
    /// a lock that it held, and the lock ends with its lease at the latest.
    Undelivered,
    /// The servers lack a feature that the call needs, such as shares or values.
    Unsupported,
    /// The client was closed, belongs to the parent of a `fork`, or can't go on. A client can't go on
    /// after a panic inside it, or when its runtime has shut down. That cause is in the message, and
    /// is the error's [`source`](std::error::Error::source).
    Closed,
    /// A key, an address or an option is invalid.
    InvalidInput,
    /// The operating system could not provide a thread or random bytes.
    System,
    /// The client has 100,000 waiting calls already.
    TooManyCalls,
    /// The future of an acquire was dropped. Only an [`Event`](crate::Event) has this error.
    Cancelled,
}

impl Error {
    /// Returns the category of the error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the code of a [refusal](ErrorKind::Refused), such as `queue-full` (SPEC.md 5.3).
    /// [`NoConnection`](ErrorKind::NoConnection) has one if a server has refused the hello.
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// Returns whether the client's account has no right to the key (SPEC.md 10.5).
    pub fn is_forbidden(&self) -> bool {
        self.code() == Some("forbidden")
    }

    /// Returns whether the client's account holds or waits for as much as it may. A later call may
    /// succeed.
    pub fn is_over_quota(&self) -> bool {
        self.code() == Some("over-quota")
    }

    /// Returns whether [`resume`](crate::Acquire::resume) has failed because another caller has
    /// resumed the lock. The kind is [`LeaseLost`](ErrorKind::LeaseLost) then.
    #[doc(alias = "AlreadyResumed")]
    pub fn is_already_resumed(&self) -> bool {
        self.is_already_resumed
    }

    /// After a timeout, returns the [name of the holder](crate::Holder::by), if a server has told it.
    pub fn by(&self) -> Option<&str> {
        self.holding.as_ref()?.by()
    }

    /// After a timeout, returns how long the holder has held the key, if a server has told that.
    pub fn held_for(&self) -> Option<Duration> {
        Some(self.holding.as_ref()?.held_for)
    }

    /// After a timeout, returns how many other acquires wait, if a server has told that.
    pub fn waiting(&self) -> Option<u32> {
        Some(self.holding.as_ref()?.waiting)
    }

    /// Returns `false` if the request certainly changed nothing at the servers (SPEC.md 13.14).
    ///
    /// A failed acquire needs no cleanup either way: the client cancels it in the background.
    pub fn may_have_happened(&self) -> bool {
        self.may_have_happened
    }

    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            code: None,
            may_have_happened: false,
            holding: None,
            is_overdue: false,
            is_already_resumed: false,
            needs_tls: false,
            cause: None,
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidInput, message)
    }

    pub(crate) fn not_granted(wait: Duration) -> Self {
        Self::new(ErrorKind::NotGranted, format!("not granted within {wait:?}"))
    }

    /// Adds who was in the way (SPEC.md 13.27).
    pub(crate) fn held(mut self, holding: Option<&Holding>) -> Self {
        if let Some(holding) = holding {
            self.message = format!("{holding}: {self}");
            self.holding = Some(Box::new(holding.clone()));
        }
        self
    }

    pub(crate) fn already_resumed(token: u64) -> Self {
        let message = format!(
            "already resumed: another caller has taken over the lock with token {token}, \
             perhaps because a job was delivered twice: try again later, in case that caller has died"
        );
        Self { is_already_resumed: true, ..Self::new(ErrorKind::LeaseLost, message) }
    }

    pub(crate) fn closed() -> Self {
        Self::new(ErrorKind::Closed, "the client is closed")
    }

    /// Returns the error of a client that can't go on (SPEC.md 13.34).
    pub(crate) fn broken(cause: &str) -> Self {
        let message = format!("the client is closed, because {cause}: create a new client");
        let cause = Some(Arc::new(Self::new(ErrorKind::System, cause)));
        Self { cause, ..Self::new(ErrorKind::Closed, message) }
    }

    /// Whether the client is closed, and no failure is the reason.
    pub(crate) fn is_plain_close(&self) -> bool {
        self.kind == ErrorKind::Closed && self.cause.is_none()
    }

    pub(crate) fn overdue(self) -> Self {
        Self { is_overdue: true, ..self }
    }

    pub(crate) fn refused(refusal: Refusal<'_>) -> Self {
        Self {
            kind: ErrorKind::Refused,
            message: format!("refused: {refusal}"),
            code: Some(refusal.code.escape_ascii().to_string().into()),
            may_have_happened: !refusal.had_no_effect(),
            holding: None,
            is_overdue: false,
            is_already_resumed: false,
            needs_tls: false,
            cause: None,
        }
    }

    /// Puts the operation and its key before the message.
    pub(crate) fn context(mut self, operation: &str, key: &str) -> Self {
        self.message = format!("{operation} {key:?}: {}", self.message);
        self
    }

    /// Says that this error came after the job of `run_once` was done (SPEC.md 13.23).
    pub(crate) fn unrecorded(mut self, key: &str) -> Self {
        self.message = format!(
            "the job ran, but that is not recorded, so it may run again in this period: {self}"
        );
        self.context("once", key)
    }

    pub(crate) fn and(mut self, other: Self) -> Self {
        self.message += &format!("; {other}");
        self.uncertain_if(other.may_have_happened)
    }

    pub(crate) fn with_code(mut self, code: Option<&str>) -> Self {
        self.code = code.map(Box::from);
        self
    }

    pub(crate) fn uncertain_if(mut self, may_have_happened: bool) -> Self {
        self.may_have_happened |= may_have_happened;
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(self.cause.as_deref()?)
    }
}
