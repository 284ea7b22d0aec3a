"""NetworkManager keeps its hands off the mesh; the states are what nmcli 1.52 printed beside a networkd."""

from meshctl.host.fake import FakeHost
from meshctl.roles.links import networkmanager
from tests.roles import golden

NODE = golden.topology("triangle").node("node3")
LOOK = "sh -c ! systemctl -q is-active NetworkManager.service*"
BEFORE = "eth3:connecting (getting IP configuration)\neth0:connected (externally)\neth1:connected (externally)\n"


async def test_it_lets_go_of_the_meshs_devices_once_and_of_no_other() -> None:
    host = FakeHost("node3").on(LOOK, BEFORE).on("sh -c for nic*")
    await networkmanager.keep_off(NODE, host)
    assert [line.split(" sh ")[1] for line in host.ran] == ["eth1 eth3"]
    content = host.files[networkmanager.PATH].content.decode()
    assert "interface-name:eth1,interface-name:eth2,interface-name:eth3\nmanaged=0\n" in content
    assert "eth0" not in content
    host.on(LOOK, "eth1:unmanaged\neth2:unmanaged\neth3:unmanaged\neth0:connected\n")
    await networkmanager.keep_off(NODE, host)
    assert (len(host.ran), host.written) == (1, [networkmanager.PATH])


async def test_it_gets_them_back() -> None:
    host = FakeHost("node3").on(LOOK, "").on("sh -c for path*", networkmanager.PATH).on("rm *").on("systemctl *")
    await networkmanager.give_back(host, reason="the end")
    assert host.ran == []
    await networkmanager.keep_off(NODE, host)
    await networkmanager.give_back(host, reason="the end")
    assert host.ran[-1] == "systemctl try-reload-or-restart NetworkManager.service"
