"""The web server for the status page."""
