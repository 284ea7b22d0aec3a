"""Network UPS Tools: the hosts shut down when the battery is low."""
