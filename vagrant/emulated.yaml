
# Append these lines to a topology if the machines have no KVM. Emulation is ten to thirty times slower than a CPU.
ssh: {connect_timeout: 120}
ospf: {hello: 5, dead: 40}
bfd: {interval: 3000, multiplier: 5}
timeouts: {command: 1200, gate: 1800, slow: 30}
