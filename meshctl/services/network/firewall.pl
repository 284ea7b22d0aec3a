# Would a host's packet filter let the mesh's packets through? Tried with packets, not read: in a network namespace of its own, which
# ends with this process and has the host's rules and NICs of the same names.
#
#   … | unshare -n perl -e PROGRAM LOOPBACK NIC=ADDRESS=NEIGHBOUR=LOOPBACK...
#
# LOOPBACK and ADDRESS are the host's own; the neighbour's follow; all of IPv4, or all of IPv6. Input: the names of its NICs, a line "%% COMMAND" before what each COMMAND is to
# load. Prints `lost PACKET NIC` or, for what passes through, `lost PACKET NIC NIC`, and behind a tab what dropped it, if nftables tells.
use strict;
use warnings;

my ($loopback, @cables) = @ARGV;
my ($IFF_TUN, $IFF_NO_PI, $TUNSETIFF) = (1, 0x1000, 0x400454ca);    # linux/if_tun.h
my $six = $loopback =~ /:/;
my ($FAMILY, $SOCK_RAW, $DONTWAIT) = ($six ? 10 : 2, 3, 0x40);
my ($TCP, $UDP, $OSPF) = (6, 17, 89);
my %cable = map { my ($nic, @ends) = split /=/; $nic => \@ends } @cables;
my (%tun, %seen, %sender, %sent, %key, %packet);

require Socket if $six;

sub ip { $six ? Socket::inet_pton($FAMILY, $_[0]) : join '', map { chr } split /\./, $_[0] }

sub sum {
    my $sum = unpack '%32n*', $_[0] . (length($_[0]) % 2 ? "\0" : '');
    $sum = ($sum & 0xffff) + ($sum >> 16) for 1, 2;
    return ~$sum & 0xffff;
}

sub packet {
    my ($id, $protocol, $ttl, $from, $to, $payload) = @_;
    my $ends = ip($from) . ip($to);
    if ($protocol != $OSPF) {                                       # a packet with a wrong checksum is "invalid" to conntrack
        my $at = $protocol == $TCP ? 16 : 6;
        substr $payload, $at, 2, pack 'n', sum($ends . pack('NN', length $payload, $protocol) . $payload);
    }
    return pack('NnCC', 6 << 28 | $id, length $payload, $protocol, $ttl) . $ends . $payload if $six;
    my $header = pack 'CCnnnCCn', 0x45, 0, 20 + length $payload, $id, 0, $ttl, $protocol, 0;
    substr $header, 10, 2, pack 'n', sum($header . $ends);
    return $header . $ends . $payload;
}

sub syn { pack 'nnNNCCnnn', 40000 + $_[1], $_[0], 1, 0, 0x50, 2, 65535, 0, 0 }

sub datagram { pack 'nnnn', 40000 + $_[1], $_[0], 8, 0 }

sub inject {
    my ($what, $nics, $protocol, $ttl, $from, $to, $port) = @_;
    my $id = 1 + keys %sent;
    $sent{$id} = "$what $nics";
    $key{$id} = $six ? $id : pack('n', $id) . ip($from) . ip($to);
    my $payload = $protocol == $TCP ? syn($port, $id) : $protocol == $UDP ? datagram($port, $id) : pack 'CCnx18n', 2, 1, 24, $id;
    my ($nic) = split / /, $nics;
    $packet{$id} = packet($id, $protocol, $ttl, $from, $to, $payload);
    syswrite $tun{$nic}, $packet{$id};
}

# IPv6 shows a raw socket no header, so the number is in what a header carries.
sub arrived6 {
    my ($protocol, $payload) = @_;
    my $id = $protocol == $OSPF ? unpack 'x22n', $payload : unpack('n', $payload) - 40000;
    $seen{$id} = 1;
}

sub arrived {
    return arrived6(unpack 'x6Cx33a*', $_[0]) if $six;
    my ($id, $from, $to) = unpack 'x4a2x6a4a4', $_[0];
    $seen{$id . $from . $to} = 1;                                   # others have the same number, like the host's own answers
    $sender{$id . $to} = join '.', unpack 'C4', $from;
}

sub run { system "$_[0] >/dev/null 2>&1" }

my @names = split ' ', scalar <STDIN>;
my %wanted = map { $_ => 1 } grep { $_ ne 'lo' } @names, keys %cable;
for my $nic (keys %wanted) {
    open $tun{$nic}, '+<', '/dev/net/tun' or die "tun: $!\n";
    my $request = pack 'a16sx22', $nic, $IFF_TUN | $IFF_NO_PI;
    ioctl $tun{$nic}, $TUNSETIFF, $request or !$cable{$nic} or die "$nic: $!\n";    # sit0 and gre0 are in every namespace
}
run 'cd /proc/sys/net && echo 1 >ipv4/ip_forward && echo 0 >ipv4/conf/all/rp_filter && echo 0 >ipv4/conf/default/rp_filter; :';
run 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding; :' if $six;
run "ip link set lo up; ip addr add $loopback dev lo";
my $metric = 0;    # there are ways back, for rules that ask for one; two cables may lead to one host
my $options = $six ? 'nodad' : '';
run "ip addr add $cable{$_}[0] peer $cable{$_}[1] dev $_ $options; ip link set $_ up; ip route add $cable{$_}[2] dev $_ metric " . ++$metric
    for sort keys %cable;

my ($to, $what);
sub loaded {
    # iptables' own tables come a second time, as it saves them: nft can't read back all that iptables puts into them.
    return if !$to || close $to || $what =~ /^table ip6? (filter|nat|mangle|raw|security)\b/;
    print "untried some rules can't be loaded: $what\n";
}
while (<STDIN>) {
    if (/^%% (.*)/) { loaded(); $what = $1; open $to, '|-', "$1 >/dev/null 2>&1" }
    elsif ($to) { $what = $1 if /^(table .*) \{/; print $to $_ }
}
loaded();

my %ears = map { socket(my $ear, $FAMILY, $SOCK_RAW, $_); $_ => $ear } $TCP, $UDP, $OSPF;

sub listen_for {
    my ($seconds) = @_;
    my ($packet, $now);
    select undef, undef, undef, $seconds;
    for my $protocol (keys %ears) {
        while (defined recv $ears{$protocol}, $packet, 2048, $DONTWAIT) {
            $six ? arrived6($protocol, $packet) : arrived($packet);
        }
    }
    for my $nic (keys %cable) {
        my $ready = '';
        vec($ready, fileno $tun{$nic}, 1) = 1;
        while (select $now = $ready, undef, undef, 0) { sysread $tun{$nic}, $packet, 2048; arrived($packet) }
    }
}

for my $nic (sort keys %cable) {
    my ($own, $neighbour, $there) = @{$cable{$nic}};
    inject('OSPF', $nic, $OSPF, 1, $neighbour, $own);
    inject('BFD', $nic, $UDP, 255, $neighbour, $own, 3784);
    inject('Geneve', $nic, $UDP, 64, $there, $loopback, 6081);
    inject('Ceph', $nic, $TCP, 64, $there, $loopback, 3300);
    inject('OVN', $nic, $TCP, 64, $there, $loopback, 6642);
    inject('Incus', $nic, $TCP, 64, $there, $loopback, 8443);
    for my $on (grep { $cable{$_}[2] ne $there } sort keys %cable) {
        inject('Ceph', "$nic $on", $TCP, 64, $there, $cable{$on}[2], 3300);
        inject('Geneve', "$nic $on", $UDP, 64, $there, $cable{$on}[2], 6081);
    }
}
listen_for(0.1);
my @lost = grep { !$seen{$key{$_}} } sort { $a <=> $b } keys %sent;
exit unless @lost;

# Once more, with `nft monitor trace`, which names the rule. It doesn't say when it is ready, so until it has printed something.
my $ip = $six ? 'ip6' : 'ip';
my $rule = "type filter hook prerouting priority -400; }; add rule $ip meshctl trace meta nftrace set 1";
run "nft 'add table $ip meshctl; add chain $ip meshctl trace { $rule'";
my $trace;
my $tracer = open($trace, '-|', 'exec timeout $((10 * ${MESHCTL_SLOW:-1})) nft monitor trace 2>/dev/null');
my ($ears, $heard, $told) = ('', '', '');
vec($ears, fileno $trace, 1) = 1;
for (1 .. 20) {
    syswrite $tun{(split / /, $sent{$_})[1]}, $packet{$_} for @lost;
    last if select $heard = $ears, undef, undef, 0.1;
}
while (select $heard = $ears, undef, undef, 0.3) { sysread $trace, $told, 65536, length $told or last }    # a busy host tells it in parts
kill 'TERM', $tracer;
my (%id, %why);
for (split /\n/, $told) {
    $id{$1} = $2 if /^trace id (\S+) .* packet: .* (?:ip id|ip6 flowlabel) (\d+)/;
    $why{$id{$1} || 0} = $2 if /^trace id (\S+) (.*(?:policy drop|verdict drop).*)/;
}
for (@lost) {
    my $other = !$six && $sender{substr($key{$_}, 0, 2) . substr($key{$_}, 6)};
    print "lost $sent{$_}\t", $why{$_} || ($other ? "sender $other" : ''), "\n";
}
