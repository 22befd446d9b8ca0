"""Refuses an old Python. pip does that too, but not for a checkout on the PYTHONPATH."""

import sys

OLDEST = (3, 15)

if sys.version_info < OLDEST:
    raise ImportError(f"stile_lock needs Python 3.15 or later, but {sys.executable} is Python {sys.version.split()[0]}")
