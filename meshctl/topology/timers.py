"""The `reboot`, `backup` and `renewal` sections, which schedule jobs that the hosts run unattended."""

from collections.abc import Iterator
from datetime import datetime, time, timedelta
from typing import Literal, get_args

from pydantic import Field

from meshctl.topology.section import Section
from meshctl.topology.values import Destination, Window

SSH = 9486
"""The SSH port on the loopback addresses through which scheduled jobs log in to the hosts."""

Day = Literal["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday", "day"]


class Timer(Section):
    """The schedule for automatically renewing certificates 90 days before they expire.

    **Enabling renewal copies the CA key to the hosts.** See docs/how-to/timers.md.
    """

    every: Day = Field("day", description="The weekday on which the job's time window starts, or `day` for every day.")
    window: Window = Field(
        "02:00-05:00",
        description="The time window in which the job may start, in the hosts' local time. It may span midnight.",
    )

    @property
    def schedule(self) -> str:
        """The schedule as text, such as `every sunday 02:00-05:00`."""
        return f"every {self.every} {self.window}"

    @property
    def start(self) -> time:
        """The time of day at which the job's time window starts."""
        return time.fromisoformat(self.window[:5])

    @property
    def length(self) -> timedelta:
        """The length of the time window in which the job may start."""
        end = time.fromisoformat(self.window[6:])
        return timedelta(hours=end.hour - self.start.hour, minutes=end.minute - self.start.minute) % timedelta(days=1)

    def opened(self, now: datetime) -> datetime | None:
        """Return the start of the time window that contains `now`, or None. Times are local, without a time zone."""
        return next((one for one in self._starts(now) if one <= now < one + self.length), None)

    def due(self, now: datetime) -> datetime:
        """Return the end of the first window that opens after `now`."""
        return next(one for one in self._starts(now) if one > now) + self.length

    def _starts(self, now: datetime) -> Iterator[datetime]:
        for days in range(-1, 8):
            day = now.date() + timedelta(days)
            if self.every in {"day", get_args(Day)[day.weekday()]}:
                yield datetime.combine(day, self.start)


class RebootTimer(Timer):
    """Scheduled rolling reboots, one host at a time. See docs/how-to/timers.md."""

    every: Day = Field(
        "sunday", description="The weekday on which the time window for reboots starts, or `day` for every day."
    )
    if_needed: bool = Field(
        default=False, description="Whether to reboot only the hosts that have a newer kernel or updated libraries."
    )


class BackupTimer(Timer):
    """Scheduled backups, written by one host and encrypted to `secrets.age_recipients`. See docs/how-to/timers.md."""

    to: Destination = Field(
        description="The destination: `rclone:REMOTE:PATH` for S3 or SFTP, or a directory on external storage that "
        "is mounted on the hosts."
    )
    rclone_config: str | None = Field(
        None,
        min_length=1,
        max_length=255,
        description="The rclone configuration file that defines the remote, relative to the topology file.",
    )
    keep: int = Field(
        14,
        ge=1,
        le=10000,
        description="The number of archives to keep. "
        "An older archive is also kept if one of these archives depends on it or holds fewer kinds of data.",
    )
    volumes: bool = Field(
        default=False, description="Whether backups include the data of instances, volumes, images, CephFS and S3."
    )
    without: list[Literal["local", "images", "cephfs", "s3"]] = Field(
        default_factory=list, max_length=4, description="The kinds of data to exclude if `volumes` is true."
    )

    @property
    def remote(self) -> bool:
        """Whether the destination is an rclone remote."""
        return not self.to.startswith("/")
