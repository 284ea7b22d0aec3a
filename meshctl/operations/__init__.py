"""Operations on a cluster: bootstrap, maintenance, upgrades, host replacement and teardown."""
