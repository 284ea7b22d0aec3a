"""The program that runs restic on a host or on the owner's machine.

It runs with the system's Python 3.10 or later, and imports nothing else from meshctl.
"""
