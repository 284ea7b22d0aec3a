"""`meshctl-exporter.service` serves the metrics of a host and delivers notifications."""
