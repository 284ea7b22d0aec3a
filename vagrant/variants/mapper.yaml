# One host with all that needs the device mapper: MESH_VARIANT=mapper vagrant up
topology: mapper.yaml
memory: 6144
disks:
  - {size: 10G, rotational: true}
  - {size: 12G, rotational: false}
  - {size: 10G, rotational: false}
  - {size: 4G, rotational: false}
