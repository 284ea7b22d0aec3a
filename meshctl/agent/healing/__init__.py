"""`meshctl-healing.service` restarts the instances of a lost host, and returns that host to service.

Read `states.py` and `loop.py` first. `takeover.py` and `lease.py` deal with other hosts, and `comeback.py` with the
agent's own.
"""
