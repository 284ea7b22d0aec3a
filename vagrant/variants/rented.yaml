# The cluster's traffic and a LAN are VLANs on the management NIC: MESH_VARIANT=rented vagrant up
topology: rented.yaml
