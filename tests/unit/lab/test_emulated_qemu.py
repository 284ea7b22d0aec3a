"""The lab's wrapper of QEMU rewrites the configuration that Incus wrote."""

from meshctl.lab.image.emulated_qemu import emulated_config


def test_kvm_vsock_and_vga_are_replaced():
    written = (
        '[machine]\naccel = "kvm"\n\n[device "qemu_vsock"]\ndriver = "vhost-vsock-pci"\nguest-cid = "7"\n\n'
        '[device "qemu_gpu"]\ndriver = "virtio-vga"\n'
    )
    assert emulated_config(written) == '[machine]\naccel = "tcg"\n\n\n[device "qemu_gpu"]\ndriver = "virtio-gpu-pci"\n'
