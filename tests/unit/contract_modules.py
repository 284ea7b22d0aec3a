"""The modules that a role may import."""

CONTRACT = {
    "agent",
    "errors",
    "topology",
    "host.base",
    "host.managed",
    "host.holder",
    "host.wait",
    "host",
    "state",
    "pki",
    "contract",
    "services",
}
