"""The role that compares the physical cabling with the topology."""
