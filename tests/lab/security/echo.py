"""Answer on ports, or ask them. This program runs in a lab, with the standard library only.

    echo.py serve TARGET...
    echo.py ask TARGET...

A target is written `udp/172.31.21.50/7000`. `ask` prints the targets that answer.
"""

import select
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
TRIES, SECONDS = 3, 1.5


def open_socket(target):
    protocol, address, port = target.split("/")
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    return socket.socket(family, KINDS[protocol]), (address, int(port))


def serve(targets):
    listeners = []
    for target in targets:
        listener, address = open_socket(target)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(address)
        if listener.type == socket.SOCK_STREAM:
            listener.listen(128)
        listeners.append(listener)
    while True:
        for listener in select.select(listeners, [], [])[0]:
            if listener.type == socket.SOCK_STREAM:
                listener.accept()[0].close()
            else:
                listener.sendto(*listener.recvfrom(100))


def answers(target):
    client, address = open_socket(target)
    with client:
        client.settimeout(SECONDS)
        try:
            client.connect(address)
            if client.type == socket.SOCK_DGRAM:
                client.send(b"echo")
                client.recv(100)
        except OSError:
            return False
    return True


def ask(targets):
    with ThreadPoolExecutor(len(targets)) as pool:
        results = pool.map(lambda target: any(answers(target) for _ in range(TRIES)), targets)
        print(*(target for target, result in zip(targets, results, strict=True) if result))


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](sys.argv[2:])
