"""The `reboot` and `backup` sections, which schedule jobs that the hosts run unattended."""

from collections.abc import Iterator
from datetime import datetime, time, timedelta
from typing import Annotated, Literal, get_args

from pydantic import Field

from meshctl.topology.section import Section, short_form
from meshctl.topology.values import Bandwidth, Destination, Window

SSH = 9486
"""The SSH port on the loopback addresses through which scheduled jobs log in to the hosts."""

Day = Literal["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday", "day"]


class Timer(Section):
    """The time window of a scheduled job.

    `renewal` is accepted but has no effect, because the hosts always renew their certificates.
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


Count = Annotated[int, Field(ge=0, le=10000)]
FileName = Annotated[str, Field(min_length=1, max_length=255)]


class Retention(Section):
    """The backups that are kept of each guest. A period counts only if the guest has a backup in it, by UTC."""

    last: int = Field(
        3, ge=1, le=10000, description="The number of newest backups to keep. Archives have only this key."
    )
    days: Count = Field(0, description="The number of days whose last backup is kept.")
    weeks: Count = Field(0, description="The number of weeks whose last backup is kept.")
    months: Count = Field(0, description="The number of months whose last backup is kept.")
    years: Count = Field(0, description="The number of years whose last backup is kept.")

    @classmethod
    def of(cls, keep: "int | Retention") -> "Retention":
        return cls.model_construct(last=keep) if isinstance(keep, int) else keep

    @property
    def has_periods(self) -> bool:
        return any((self.days, self.weeks, self.months, self.years))

    def __str__(self) -> str:
        return ",".join(f"{name}={count}" for name, count in self if count)


class BackupTimer(Timer):
    """Scheduled backups to one destination, for `secrets.age_recipients`. See docs/how-to/backup.md."""

    to: Destination = Field(
        description="A repository: `restic:` followed by a directory that is mounted on the hosts, `sftp:…`, `s3:…`, "
        "`rest:…` or `rclone:…`. For archives, such a directory alone, or `rclone:REMOTE:PATH`."
    )
    keep: Annotated[Retention, short_form("last", Annotated[int, Field(ge=1, le=10000)] | Retention)] = Field(
        Retention.of(14),
        description="The backups to keep, or their number, which is 14 by default. "
        "An older archive is also kept if one of these archives depends on it or holds fewer kinds of data.",
    )
    volumes: bool = Field(
        default=True,
        description="Whether archives include the data of instances, volumes, images, CephFS and S3. "
        "With `false`, they hold only the configuration. A repository always includes the data.",
    )
    without: list[Literal["local", "images", "cephfs", "s3", "history", "unmanaged"]] = Field(
        default_factory=list,
        max_length=6,
        description="The kinds of data to exclude. Any other data that a backup lacks makes it incomplete. "
        "See docs/reference/archives.md.",
    )
    exclude: list[FileName] = Field(
        default_factory=list,
        max_length=1000,
        description="The instances, volumes, `cephfs:NAME` and `s3:BUCKET` that a repository does not get.",
    )
    limit: Bandwidth | None = Field(None, description="The rate at which all hosts together upload, such as `40Mbit`.")
    check: int = Field(
        2,
        ge=0,
        le=100,
        description="The percentage of a repository that each run reads back and compares with the disks.",
    )
    append_only: bool = Field(
        default=False, description="Whether the hosts may delete nothing, so that you prune the repository yourself."
    )
    rclone_config: FileName | None = Field(
        None, description="The rclone configuration file that defines the remote, relative to the topology file."
    )
    secret: FileName | None = Field(
        None, description="A file with the login for S3 or a rest-server, as `AWS_…=` or `RESTIC_REST_…=` lines."
    )
    ssh_key: FileName | None = Field(None, description="A file with the private key for SFTP, without a passphrase.")
    known_hosts: FileName | None = Field(
        None, description="A file with the host key of the SFTP server, also for an rclone remote."
    )
    ca_certificate: FileName | None = Field(
        None, description="A file with the CA certificate of the S3 server or rest-server."
    )

    @property
    def remote(self) -> bool:
        """Whether archives are written to an rclone remote."""
        return self.to.startswith("rclone:")

    @property
    def is_repository(self) -> bool:
        return self.to.startswith("restic:")

    @property
    def files(self) -> dict[str, str]:
        """The files with credentials, by key."""
        keys = ("rclone_config", "secret", "ssh_key", "known_hosts", "ca_certificate")
        return {key: file for key in keys if (file := getattr(self, key))}

    @property
    def oldest(self) -> float:
        """The age in seconds from which a guest's last backup is too old, which is a day after the next was due."""
        return timedelta(days=2 if self.every == "day" else 8).total_seconds()
