"""The agents believe a datagram only if another host has sent it, whatever the clocks say."""

import select

import pytest

from meshctl.agent import datagrams, system
from meshctl.agent.ceph_keys import ADMIN, STAGED
from meshctl.agent.datagrams import Channel
from meshctl.roles.ceph_config.parse import render_keyring
from tests.fakes.system import SimulatedSystem

ADDRESSES = {"node1": "10.50.0.1", "node2": "10.50.0.2", "node3": "10.50.0.3"}


class Host(SimulatedSystem):
    """A host whose texts begin with its name. `sent` collects its datagrams, and `clock` is the error of its date."""

    clock = 0

    def __init__(self, name, root):
        super().__init__(root / name)
        self.name, self.sent, self.inbox = name, [], []
        self.store(ADMIN, "first")
        self.restart()

    def store(self, path, secret):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(render_keyring({"client.admin": secret}, {"client.admin": {"mon": "allow *"}}))
        self.sleep(2)

    def restart(self, port=3790):
        others = {name: [address] for name, address in ADDRESSES.items() if name != self.name}
        self.channel = Channel(self, port, self.name, others, lambda text: text.partition(" ")[0])

    def date(self):
        return self.now + self.clock

    def send_datagram(self, _address, _port, text, **_options):
        self.sent.append(text)

    def datagrams(self, _port):
        arrived, self.inbox = self.inbox, []
        return arrived

    def datagrams_for(self, receiver, words):
        self.sent = []
        self.channel.send(receiver, f"{self.name} {words}")
        return self.sent

    def hears(self, *arriving):
        self.inbox = list(arriving)
        return self.channel.receive()


@pytest.fixture
def sender(tmp_path):
    return Host("node1", tmp_path)


@pytest.fixture
def receiver(tmp_path, sender):
    host = Host("node2", tmp_path)
    assert host.hears(*sender.datagrams_for("node2", "hello")) == ["node1 hello"]
    return host


def is_heard(sender, receiver):
    return receiver.hears(*sender.datagrams_for(receiver.name, "again")) == [f"{sender.name} again"]


def test_a_datagram_counts_once(sender, receiver):
    first, second = (sender.datagrams_for("node2", words) for words in ("one", "two"))
    assert receiver.hears(*first, *first, *second, *first, *second) == ["node1 one", "node1 two"]


def test_a_changed_datagram_does_not_count(sender, receiver):
    changed = [text.replace("stay", "leave") for text in sender.datagrams_for("node2", "stay")]
    assert receiver.hears(*changed) == []


def test_a_datagram_for_another_host_or_port_does_not_count(sender, receiver):
    assert receiver.hears(*sender.datagrams_for("node3", "hello")) == []
    sender.restart(port=3791)
    assert not is_heard(sender, receiver)


@pytest.mark.parametrize("error", [-1e6 - 100, -3600, 3600, 1e9])
def test_a_wrong_clock_has_no_effect_even_after_a_reboot(sender, receiver, error):
    sender.clock = error
    assert is_heard(sender, receiver)
    sender.now, sender.clock = 5, 1e6 + error
    sender.restart()
    assert is_heard(sender, receiver)


def test_an_unsigned_datagram_does_not_count_however_long_its_host_has_been_silent(receiver):
    receiver.sleep(1000)
    assert receiver.hears("node1 hello", "node3 hello") == []


def test_a_host_with_another_key_is_never_heard(sender, receiver):
    sender.store(ADMIN, "other")
    receiver.sleep(1000)
    assert not is_heard(sender, receiver)


def test_the_hosts_hear_each_other_in_every_step_of_a_key_rotation(sender, receiver):
    for host, path in ((sender, STAGED), (receiver, STAGED), (sender, ADMIN), (receiver, ADMIN)):
        host.store(path, "second")
        assert (is_heard(sender, receiver), is_heard(receiver, sender)) == (True, True)


def test_a_former_key_expires(sender, receiver):
    receiver.store(ADMIN, "second")
    (signed,) = sender.datagrams_for("node2", "soon")
    assert receiver.hears(signed) == ["node1 soon"]
    receiver.sleep(datagrams.FORMER_KEY)
    (signed,) = sender.datagrams_for("node2", "late")
    assert receiver.hears(signed) == []


def test_a_host_that_has_lost_its_keyring_keeps_signing(sender, receiver):
    sender.path(ADMIN).unlink()
    sender.sleep(1000)
    assert is_heard(sender, receiver)


def test_the_real_socket_receives_from_an_ipv4_sender():
    listener = system._listener(0)
    system.System().send_datagram("127.0.0.1", listener.getsockname()[1], "hello")
    select.select([listener], [], [], 60)
    assert system.System().datagrams(0) == ["hello"]
    listener.close()
    system._listener.cache_clear()
