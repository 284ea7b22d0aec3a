"""The role that lets the hosts act as routers for the uplink."""
