"""The certificate role, which lets every host prove that it belongs to this cluster."""
