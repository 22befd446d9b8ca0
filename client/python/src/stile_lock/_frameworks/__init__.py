"""What the decorators and the support for Django, SQLAlchemy and Celery need.

- template.py: a key that is made from the arguments of a function
- current.py: the lock of the decorated function that is running
- method_decorator.py: what Django's method_decorator gives to a decorator
- registration.py: the check for a decorator that stands above a framework's own
- span.py: work that postpones the release of its lock
- transaction.py: the transactions of Django and SQLAlchemy
- scope.py, chain.py: the code that runs under an exclusive lock
- statements.py: what a string of SQL does
- writes.py: whether a scope has written in a transaction of Django
- uncommitted.py: such a transaction, and what waits for its commit
- home.py: the thread whose transactions of Django a caller shares
- sessions.py, change.py: the warning for a session of SQLAlchemy that commits after the release
- reentry.py: a transaction that acquires its key again
"""
