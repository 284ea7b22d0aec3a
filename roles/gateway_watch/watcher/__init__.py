"""The program of this role that runs on every host. It uses Python 3.10 and its standard library."""
