"""What runs on every host as `meshctl-healing.service`: Python 3.10, its standard library, and `onhost`."""
