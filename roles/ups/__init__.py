"""The role that uses Network UPS Tools (NUT) to shut the hosts down when the battery is low."""
