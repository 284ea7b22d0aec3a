# The last pass of each file, and a failure that followed it. `make test-all` writes this file.
installer/bmc: {commit: f75f9e251192, date: '2027-01-05 16:21:22', seconds: 66}
vagrant/ordinary_user: {failed_on: 8b953f648f0c}
