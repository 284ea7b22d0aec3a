"""Where instances run, and how they move: placement by memory, live migration, evacuation."""
