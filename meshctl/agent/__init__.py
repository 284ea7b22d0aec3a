"""The programs that meshctl runs on the hosts. `__main__.py` lists them.

This package is shipped as one archive, and may import only itself and the standard library of Python 3.10. The
controller imports its rules and its SQL statements.
"""
