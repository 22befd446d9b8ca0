"""The errors of the client."""

from __future__ import annotations

import copy


def for_caller(error: Exception) -> Exception:
    """Returns a copy of a call's error to raise.

    A raised error refers to its frames, and they refer to the call. If the call referred to the same error, that cycle
    would keep the client and the caller's other locks alive until the cycle collector runs.
    """
    copied = copy.copy(error)
    if error.__cause__:
        copied.__cause__ = error.__cause__
    return copied


class StileError(Exception):
    """The base of all errors that concern a server.

    may_have_happened is False if the request certainly changed nothing. An acquire that fails never leaves the lock
    with you: a grant that comes too late is released in the background.
    """

    _needs_tls = False  # every address is refused, which no retry cures (SPEC.md 13.35)

    def __init__(self, message: str, *, may_have_happened: bool = False) -> None:
        super().__init__(message)
        self.may_have_happened = may_have_happened


class NotGranted(StileError):
    """The wait timed out.

    unserved is True if no active server answered in time, so the key may be free.

    by, held_for and waiting describe the holder as in Holder. They are None if the server did not tell.
    """

    by: str | None = None
    held_for: float | None = None
    waiting: int | None = None

    def __init__(self, message: str, *, may_have_happened: bool = False, unserved: bool = False) -> None:
        super().__init__(message, may_have_happened=may_have_happened)
        self.unserved = unserved


class NotHeld(StileError):
    """The lock was released or lost."""


class LeaseLost(NotHeld):
    """The lock was lost while you held it, so another client may hold it now.

    For example, its lease has ended, an operator has broken it, its max_hold has passed, or the client was closed.
    """


class AlreadyResumed(NotHeld):
    """Another caller has resumed the lock, as when a queue delivers a job twice. That caller may have died since."""


class NoConnection(StileError):
    """No server could be reached, none has accepted the secret, or the secret needs TLS or the option plaintext.

    The message has the reason for each address.
    """


class NoActive(StileError):
    """Servers answered, but none is active. The message has the reason for each address."""


class Undelivered(StileError):
    """No server confirmed a release within 5 seconds.

    If the lock was this client's own, the client keeps sending the release until the lease ends. If the release never
    arrives, the lease ends the lock.
    """


class Refused(StileError):
    """A server refused the request. code says why, as in the protocol's registry, for instance "queue-full".

    The client itself raises this error, with the code "limit", if 100,000 of its calls are waiting already.
    """

    def __init__(self, message: str, code: str = "", *, may_have_happened: bool = False) -> None:
        super().__init__(message, may_have_happened=may_have_happened)
        self.code = code  # has a default because unpickling passes only the message


class Forbidden(Refused):
    """The client's account has no right to do this with this key."""


class OverQuota(Refused):
    """The client's account holds or waits for as much as it may. A later try may succeed."""


class Unsupported(StileError):
    """The server does not support this feature."""


class LateCommitWarning(UserWarning):
    """A lock was released before the commit of its writes, so the next holder can overwrite them.

    It comes once for each place in the code. To make it an error in pytest: -W error::stile_lock.LateCommitWarning
    """


class Closed(StileError):
    """The client was closed, or its own thread has failed. In the second case, __cause__ is that thread's error."""
