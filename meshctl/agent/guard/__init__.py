"""`meshctl-instances.service`, the guard, protects live migrations and publishes the capacity of its host."""
