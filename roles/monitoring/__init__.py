"""The cluster looks at itself, and sends a message when something is wrong."""
