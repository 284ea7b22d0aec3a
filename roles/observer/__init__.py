"""Measure what instances get, name the part that is at fault, and bypass it if it has a spare."""
