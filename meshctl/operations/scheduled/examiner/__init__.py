"""`meshctl-examiner.service` examines the cluster as `doctor` does, and publishes the result on every host."""
