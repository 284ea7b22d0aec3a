"""The time windows of scheduled jobs."""

from datetime import UTC, datetime, timedelta


def window(hours=0):
    start = datetime.now(UTC) + timedelta(hours=hours)
    return f"every: day, window: {start:%H}:00-{start + timedelta(hours=2):%H}:00"
