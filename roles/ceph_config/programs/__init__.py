"""The Python programs for Ceph that are installed as single files, because they run outside of the agent."""
