"""The periods of once that are aligned to the clock (SPEC.md 13.23). Times are seconds since 1970."""

from __future__ import annotations

import bisect
import math
import re
from datetime import UTC, date, datetime, timedelta, tzinfo

CLOCKS_DIFFER = 5.0
DAY = 86_400
CLOCK_CHANGE = 7200  # the most that a change of the clocks adds to a day, a week or a month
NAMES = "'minute', '15 minutes', 'hour', 'day', 'week' or 'month'"

_LENGTHS = {"minute": 60, "hour": 3600, "day": DAY, "week": 7 * DAY, "month": 31 * DAY}
_ADVICE = (
    "For a schedule, use the longest period that fits between two starts, such as 'hour' for a job every 6 hours. "
    "Without a schedule, you can give a duration in seconds"
)
_MINUTES = re.compile(r"([0-9]{1,9}) ?minutes")


def length_of(period: str) -> int:
    """Returns the seconds of an aligned period; for a month those of the longest. Raises ValueError for other text."""
    if period in _LENGTHS:
        return _LENGTHS[period]
    match = _MINUTES.fullmatch(period)
    if not match:
        raise ValueError(f"period is {period!r}: it must be {NAMES}. {_ADVICE}")
    minutes = int(match[1])
    if minutes == 0 or 60 % minutes:
        raise ValueError(
            f"period is {period!r}, which does not divide an hour: "
            f"use 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60 minutes. {_ADVICE}"
        )
    return minutes * 60


def longest_record(period: float | str) -> float:
    """Returns the most seconds between the `at` and the `until` of this period's record, in any time zone."""
    if not isinstance(period, str):
        return period + CLOCKS_DIFFER
    length = length_of(period)
    return length + CLOCKS_DIFFER + (CLOCK_CHANGE if length >= DAY else 0)


def period_end(period: str, zone: tzinfo | None, wall: float) -> float:
    """Returns the end of the period of a call. A call shortly before an end is the next period's, which came early."""
    length, horizon = length_of(period), math.floor(wall + CLOCKS_DIFFER)
    local = datetime.fromtimestamp(horizon, zone)
    if length < DAY:
        on_the_clock = int(local.replace(tzinfo=UTC).timestamp())
        return horizon + length - on_the_clock % length
    today = local.date()
    if period == "month":
        end = (today.replace(day=1) + timedelta(days=31)).replace(day=1)
    else:
        end = today + timedelta(days=1 if period == "day" else 7 - today.weekday())
    return start_of(end, zone)


def start_of(day: date, zone: tzinfo | None) -> float:
    """Returns the first second of a day.

    It only converts from UTC, which every tzinfo does right. In the other direction pytz uses an offset of the 19th
    century, and the libraries disagree about a midnight that a change of the clocks skips.
    """
    in_utc = int(datetime(day.year, day.month, day.day, tzinfo=UTC).timestamp())
    seconds = range(in_utc - DAY, in_utc + DAY + 1)
    return seconds[bisect.bisect_left(seconds, day, key=lambda second: datetime.fromtimestamp(second, zone).date())]
