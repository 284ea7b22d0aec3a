"""`meshctl-gateway-watch.service` keeps the traffic of OVN networks away from hosts and guests that cannot serve it."""
