"""The role that installs the archive with the programs that meshctl runs on the hosts."""
