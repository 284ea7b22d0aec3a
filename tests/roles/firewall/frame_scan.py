"""Send frames from a guest through the bridge of a `lan` network, and print the names of those that pass.

    unshare -n python3 frame_scan.py <request.json

The request has the host's `rules`, the name of the bridge's `patch` port, and the `frames` in hexadecimal by name.
"""

import json
import select
import socket
import subprocess
import sys

ETH_P_ALL = 3


def wire(patch, rules):
    commands = ["link add home up type bridge"]
    for port, far_end in ((patch, "lan"), ("veth0", "guest")):
        commands += [f"link add {port} type veth peer name {far_end}", f"link set {port} master home up"]
        commands += [f"link set {far_end} up"]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
    subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)


def passes(frame):
    """Return whether a frame arrives. It is sent repeatedly, because a new port of a bridge needs a moment."""
    with (
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as guest,
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as lan,
    ):
        guest.bind(("guest", 0))
        lan.bind(("lan", ETH_P_ALL))
        for _ in range(5):
            guest.send(frame)
            while select.select([lan], [], [], 0.05)[0]:
                if lan.recv(2000)[6:12] == frame[6:12]:
                    return True
    return False


if __name__ == "__main__":
    request = json.load(sys.stdin)
    wire(request["patch"], request["rules"])
    print(json.dumps([name for name, frame in request["frames"].items() if passes(bytes.fromhex(frame))]))
