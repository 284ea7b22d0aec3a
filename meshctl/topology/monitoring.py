"""The `monitoring` section, which configures where alerts and metrics are sent."""

from typing import Literal, Self

from pydantic import Field, model_validator

from meshctl.topology.section import Section
from meshctl.topology.values import AddressOrName, LocalPath, LoginName, Mailbox, Port, Room, Url, UserName

EXPORTER, NODE_EXPORTER, PROMETHEUS, ALERTMANAGER, GOSSIP = range(9481, 9486)
"""The ports on which the monitoring services listen, on each host's loopback address.

They differ from the standard ports to avoid conflicts with the operator's own monitoring.
"""


class Mail(Section):
    """Alert delivery by email."""

    to: Mailbox = Field(description="The recipient's address.")
    sender: Mailbox | None = Field(None, description="The sender's address. Default: the value of `to`.")
    server: AddressOrName = Field(description="The SMTP server.")
    port: Port = Field(587, description="The port of the SMTP server.")
    tls: Literal["starttls", "implicit", "none"] = Field(
        "starttls", description="How the connection is encrypted. Port 465 usually requires `implicit`."
    )
    user: UserName | None = Field(None, description="The SMTP user name. Default: the sender's address.")
    secret: LocalPath | None = Field(
        None,
        description="A file that contains the SMTP password, relative to the topology file. Without it, mail is sent "
        "without authentication.",
    )


class Endpoint(Section):
    """Alert delivery by HTTP POST. Set either `url` or `url_file`."""

    url: Url | None = Field(None, description="The URL to which alerts are posted. For ntfy, include the topic.")
    url_file: LocalPath | None = Field(
        None,
        description="A file that contains the URL, relative to the topology file. Use it if the URL includes a "
        "secret topic or token.",
    )
    secret: LocalPath | None = Field(
        None, description="A file that contains a bearer token, relative to the topology file."
    )

    @model_validator(mode="after")
    def _one_address(self) -> Self:
        if (self.url is None) == (self.url_file is None):
            raise ValueError("exactly one of the keys 'url' and 'url_file' is needed here")
        return self


class Heartbeat(Endpoint):
    """A monitor outside the cluster that raises an alarm when its URL is not requested. Set `url` or `url_file`."""

    url: Url | None = Field(None, description="The URL that the hosts request with GET about once a minute.")


class Matrix(Section):
    """Alert delivery to an unencrypted Matrix room."""

    url: Url = Field(description="The URL of the homeserver.")
    room: Room = Field(description='The room id, in quotes, such as `"!abc:example.net"`.')
    secret: LocalPath = Field(
        description="A file that contains the access token of a room member, relative to the topology file."
    )


class Zabbix(Section):
    """The Zabbix agent 2 that runs on every host.

    The agent connects to the Zabbix server and does not listen on a port. See docs/how-to/alerts.md.
    """

    server: AddressOrName = Field(description="The Zabbix server or proxy.")
    port: Port = Field(10051, description="The port of the server or proxy.")
    secret: LocalPath | None = Field(
        None, description="A file that contains a pre-shared key for TLS, relative to the topology file."
    )


class Page(Section):
    """The status page, which every host except a witness serves over HTTPS. See docs/how-to/page.md."""

    secret: LocalPath = Field(
        description="A file that contains the password, relative to the topology file. It needs 12 characters or more."
    )
    user: LoginName = Field("admin", description="The user name for the login.")
    port: Port = Field(8444, description="The port at the management addresses and at the `floating` address.")


class Monitoring(Section):
    """Built-in monitoring, which sends an alert when the cluster has a problem. See docs/how-to/alerts.md."""

    mail: Mail | None = Field(None, description="Sends alerts by email.")
    ntfy: Endpoint | None = Field(None, description="Sends alerts to an ntfy topic.")
    matrix: Matrix | None = Field(None, description="Sends alerts to a Matrix room.")
    webhook: Endpoint | None = Field(
        None, description="Posts alerts in Alertmanager's JSON format, with an additional `text` field."
    )
    heartbeat: Heartbeat | None = Field(
        None, description="Sends a sign of life to an outside monitor, which can then report that all hosts are down."
    )
    page: Page | None = Field(None, description="Serves the status page with graphs, behind a login.")
    prometheus: Url | None = Field(
        None,
        description="The remote-write URL of an external Prometheus that also receives all metrics, such as "
        "`http://HOST:9090/api/v1/write`.",
    )
    zabbix: Zabbix | None = Field(
        None, description="An external Zabbix server that receives host metrics and all alerts."
    )

    @property
    def has_receiver(self) -> bool:
        """Whether alerts are sent to anybody. The page, the heartbeat and an external Prometheus send none."""
        return any((self.mail, self.ntfy, self.matrix, self.webhook, self.zabbix))

    @property
    def channels(self) -> dict[str, Mail | Endpoint | Matrix]:
        """The configured alert channels and the heartbeat, by topology key."""
        return {name: one for name, one in self if isinstance(one, Mail | Endpoint | Matrix)}
