"""List Incus instances, choose hosts for them, and migrate them."""
