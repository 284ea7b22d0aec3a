"""The jobs that `meshctl-timers.service` runs on the hosts. The role `timers` installs them."""
