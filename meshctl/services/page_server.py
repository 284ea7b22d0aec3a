"""The web server of the status page. The role `page` installs it, and the examiner gives it the page."""

UNIT = "meshctl-page.service"
DIRECTORY = "/run/meshctl-page"
"""The directory that only root can enter. The server reaches `PUBLIC` through a bind mount."""
PUBLIC = f"{DIRECTORY}/public"
FILE = f"{PUBLIC}/index.html"
