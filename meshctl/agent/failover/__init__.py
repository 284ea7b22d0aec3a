"""`meshctl-ceph-failover.service` tells Ceph of a lost host as soon as routing knows of it."""
