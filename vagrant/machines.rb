# frozen_string_literal: true

# From a topology and the settings to machines: plain hashes, without Vagrant. `ruby machines.rb` prints them, the
# topology's path, the driver and the box as JSON, which tests compare with what meshctl reads from the same topology.

require "ipaddr"
require "json"
require "yaml"

module Machines
  class Error < StandardError; end

  MAC = "52:54:00:6d"
  CURRENT_BOX = "/var/lib/libvirt/boot/meshctl/current"
  FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
  SETTINGS = %w[
    topology driver cpus clock_rate memory disks management_vlan management_network first_port storage_pool storage_path
  ].freeze

  module_function

  # settings.yaml, over it the variant, over that a file of the user's own.
  def settings(folder, variant: nil, own: nil)
    files = ["settings.yaml"]
    files << "variants/#{variant}.yaml" if variant.to_s != ""
    paths = files.map { |name| File.join(folder, name) }
    paths << own if own.to_s != ""
    merged = paths.map { |path| read(path) }.reduce(:merge)
    unknown = merged.keys - SETTINGS
    raise Error, "#{paths.join(", ")}: unknown settings #{unknown.join(", ")}; known: #{SETTINGS.join(", ")}" if unknown.any?

    drivers = %w[auto kvm qemu]
    raise Error, "driver is #{merged["driver"]}, not one of #{drivers.join(", ")}" unless drivers.include?(merged["driver"])

    merged.merge("topology" => File.expand_path(merged["topology"], folder))
  end

  # QEMU runs as libvirt's user, so it does not matter whether this user may open /dev/kvm. The device alone says
  # little: it may be there in a virtual machine whose host does not pass virtualization on.
  def driver(settings, device: "/dev/kvm", cpuinfo: "/proc/cpuinfo")
    return settings["driver"] unless settings["driver"] == "auto"

    File.exist?(device) && File.read(cpuinfo).match?(/^flags.*\b(vmx|svm)\b/) ? "kvm" : "qemu"
  end

  # `build-box` points the link to a directory that is named by the recipe's hash. That hash is part of the box's name,
  # so that no user keeps an outdated box.
  def box(link = CURRENT_BOX)
    recipe = File.symlink?(link) ? File.readlink(link) : "missing"
    { "name" => "meshctl/trixie-#{recipe}", "file" => File.join(link, "trixie.box") }
  end

  def read(path)
    YAML.safe_load(File.read(path), aliases: true) || {}
  rescue Errno::ENOENT
    variants = Dir[File.join(__dir__, "variants/*.yaml")].map { |file| File.basename(file, ".yaml") }.sort
    raise Error, "#{path} is not there; variants: #{variants.join(", ")}"
  rescue Psych::Exception => e
    raise Error, "#{path}: #{e.message}"
  end

  # One hash for each node of the topology, in its order.
  def from(settings)
    topology = read(settings["topology"])
    wires = wires(topology, settings)
    topology.fetch("nodes").each_with_index.map do |(name, node), index|
      machine(settings, topology, name, node, index + 1, wires)
    end
  rescue KeyError => e
    raise Error, "#{settings["topology"]}: #{e.message}; `meshctl validate` says more"
  end

  # Every wire as two ends, [node, NIC, UDP port here, UDP port there].
  def wires(topology, settings)
    topology.fetch("cables", []).flat_map { |cable| strands(cable) }.each_with_index.map do |(a, b), i|
      port = settings["first_port"] + 2 * i
      [[*a, port, port + 1], [*b, port + 1, port]]
    end
  end

  # A cable is one wire, or, bonded, several; meshctl makes the bonds.
  def strands(cable)
    cable = { "cable" => cable } unless cable.is_a?(Hash)
    ends = cable.fetch("cable").split("<->").map { |plug| plug.strip.split(":") }
    return [ends] unless cable["bond"]

    cable["bond"].fetch("strands").map { |strand| ends.map(&:first).zip(strand.split("<->").map(&:strip)) }
  end

  def machine(settings, topology, name, node, number, wires)
    management = node.fetch("management_nic", "eth0")
    nics = [access(settings, management), *plugs(name, wires), *uplink(topology, node), *trunk(settings)]
    {
      "name" => name,
      "address" => node.fetch("address"),
      "management" => management,
      "vlan" => settings["management_vlan"],
      "nics" => nics.each_with_index.map { |nic, i| nic.merge("mac" => format("#{MAC}:%02x:%02x", number, i)) },
      "disks" => disks(settings, name, node),
    }
  end

  # The NIC that Vagrant comes by.
  def access(settings, management)
    { "name" => settings["management_vlan"] ? "vagrant0" : management, "to" => "vagrant" }
  end

  # It carries the management VLAN. As the last one it takes no number from the others: udev can't give a NIC the name that
  # another still has ("File exists", github.com/systemd/systemd/issues/16665).
  def trunk(settings)
    settings["management_vlan"] ? [{ "name" => "trunk0", "to" => "trunk" }] : []
  end

  # In the order of their names, so that a kernel which counts them (net.ifnames=0) calls them the same.
  def plugs(name, wires)
    mine = wires.flatten(1).select { |node, *| node == name }
    mine.sort_by { |_, nic, *| [nic.length, nic] }.map do |_, nic, here, there|
      { "name" => nic, "to" => "cable", "port" => here, "peer_port" => there }
    end
  end

  def uplink(topology, node)
    return [] unless topology["uplink"]

    network = topology["uplink"].fetch("gateway")
    name = node["uplink_nic"] || topology["uplink"]["nic"] || node.fetch("management_nic", "eth0")
    [{ "name" => name, "to" => "uplink", "gateway" => network }]
  end

  # The system's disk is sda, unit 0 of the same controller. The box gives the letters in the order of the units.
  def disks(settings, name, node)
    made = settings["disks"].zip("b".."z").each_with_index.map do |(disk, letter), i|
      rotational = disk["rotational"] ? true : false
      { "device" => "sd#{letter}", "size" => disk.fetch("size").to_s, "rotational" => rotational,
        "serial" => "#{rotational ? "hdd" : "ssd"}-#{name}-#{i}" }
    end
    there = made.map { |disk| "/dev/#{disk["device"]}" }
    missing = (node["disks"] || []).map { |disk| disk.is_a?(Hash) ? disk["path"] : disk } - there
    return made if missing.empty?

    raise Error, "#{settings["topology"]}: #{name} wants #{missing.join(", ")}, but the settings give it #{there.empty? ? "none" : there.join(", ")}; " \
                 "add to `disks`, or name these in the topology"
  end
end

if $PROGRAM_NAME == __FILE__
  begin
    chosen = Machines.settings(__dir__, variant: ENV["MESH_VARIANT"], own: ENV["MESH_SETTINGS"])
    puts JSON.pretty_generate(
      "topology" => chosen["topology"], "driver" => Machines.driver(chosen), "box" => Machines.box, "machines" => Machines.from(chosen)
    )
  rescue Machines::Error => e
    abort e.message
  end
end
