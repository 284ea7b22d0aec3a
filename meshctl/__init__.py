"""Build and operate a hyperconverged cluster of Linux hosts that are cabled directly to each other."""

__version__ = "0.5.0"
