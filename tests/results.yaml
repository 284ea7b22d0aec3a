# The last pass of each file, and a failure that followed it. `make test-all` writes this file.
