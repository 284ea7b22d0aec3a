"""Incus' instances: where they run, where they fit, and how one of them is moved.

The controller, the healing agent, the exporter and the guard all decide with this code. It runs on the hosts too, so it
uses Python 3.10, its standard library and `meshctl.services.onhost` alone.
"""
