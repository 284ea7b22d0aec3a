"""Facts about Incus' images that several roles need."""

SYNCING = "syncing image between servers"
"""The harmless error that Incus returns if copying an image to a busy member times out.

That member fetches the image later, when it needs it.
"""
