"""A plugin for pytest that turns the cycle collector off in those tests of a release that inject an error by tracing.

The collector can run the finalizers of earlier clients in the traced thread, and Python drops an error there.
Today's tests use the fixture no_collector instead, so a new test needs no entry here.
"""

import gc
from collections.abc import Iterator

import pytest

TRACING_TESTS = (
    "test_a_signal_at_any_line",
    "test_a_signal_handler_closes_at_each_point",
    "test_a_time_limit_at_the_end_of",
    "test_an_error_at_any_line",
)


@pytest.fixture(autouse=True)
def no_collector_while_tracing(request: pytest.FixtureRequest) -> Iterator[None]:
    if request.node.name.startswith(TRACING_TESTS):
        gc.disable()
    yield
    gc.enable()
