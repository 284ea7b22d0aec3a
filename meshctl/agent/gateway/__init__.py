"""`meshctl-gateway-watch.service` moves the OVN gateway away from a host whose uplink has failed."""
