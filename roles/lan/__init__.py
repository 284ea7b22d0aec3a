"""The lan role."""
