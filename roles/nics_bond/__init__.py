"""The nics_bond role."""
