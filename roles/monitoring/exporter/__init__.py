"""What runs on every host as `meshctl-exporter.service`: Python 3.10, its standard library, and `onhost`."""
