"""`meshctl-observer.service` measures what this host's instances get, and bypasses parts that hang.

Each module is one probe. `loop.py` runs them, and publishes their readings as the record in `record.py`.
"""
