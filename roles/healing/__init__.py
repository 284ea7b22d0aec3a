"""Instances of a host that was lost start on the others."""
