# Find out which addresses are in use on a NIC's network. The script sends ARP probes (RFC 5227) or IPv6's solicitations for
# duplicate detection (RFC 4862, 5.4.2). Neither has a source address, so neither changes a neighbour table.
#
#   perl - NIC ADDRESS[,ADDRESS...] SECONDS [SOURCE]
#
# With an IPv4 address as SOURCE, it sends ordinary ARP requests, which no DHCP client takes for a conflict.
# It prints "ADDRESS MAC" for each address that answers. It exits with 0 if any did, 1 if none did, and 2 if the NIC is down or
# missing. It listens for all protocols, because a NIC in the kernel's Open vSwitch passes nothing to a listener for ARP alone,
# such as arping. It runs before any package is installed, so it uses only the modules of perl-base.
use strict;
use warnings;
use Socket qw(AF_INET AF_INET6 inet_pton);

my ($nic, $addresses, $seconds, $source) = @ARGV;
my ($AF_PACKET, $SOCK_RAW, $ALL, $ARP, $REQUEST, $REPLY) = (17, 3, 0x0003, 0x0806, 1, 2);
my ($IPV6, $ICMPV6, $SOLICITATION, $ADVERTISEMENT) = (0x86dd, 58, 135, 136);
my ($SOL_PACKET, $ADD_MEMBERSHIP, $ALLMULTI) = (263, 1, 2);

sub refuse { print STDERR "$nic: $_[0]\n"; exit 2 }

sub value {
    open my $file, '<', "/sys/class/net/$nic/$_[0]" or refuse($!);
    my $line = <$file>;
    chomp $line;
    return $line;
}

sub checksum {
    my $sum = unpack '%32n*', $_[0];
    $sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
    return ~$sum & 0xffff;
}

sub arp {
    my ($mac, $target) = @_;
    return "\xff" x 6 . $mac . pack('n n n C C n', $ARP, 1, 0x0800, 6, 4, $REQUEST) . $mac
        . inet_pton(AF_INET, $source // '0.0.0.0') . "\0" x 6 . $target;
}

sub solicitation {
    my ($mac, $target) = @_;
    my ($from, $last) = ("\0" x 16, substr $target, 13);
    my $to = inet_pton(AF_INET6, 'ff02::1:ff00:0');
    substr($to, 13) = $last;
    my $sum = checksum($from . $to . pack('N N', 24, $ICMPV6) . pack('C C n N', $SOLICITATION, 0, 0, 0) . $target);
    return "\x33\x33\xff" . $last . $mac . pack('n N n C C', $IPV6, 6 << 28, 24, $ICMPV6, 255) . $from . $to
        . pack('C C n N', $SOLICITATION, 0, $sum, 0) . $target;
}

# Return the address that a frame answers for, or an empty string.
sub owner {
    my ($frame) = @_;
    my ($type, $operation, $sender) = unpack 'x12 n x6 n x6 a4', $frame;
    return $sender if $type == $ARP && $operation == $REPLY;
    my ($next, $message, $target) = unpack 'x20 C x33 C x7 a16', $frame;
    return $type == $IPV6 && $next == $ICMPV6 && $message == $ADVERTISEMENT ? $target : '';
}

sub now {
    open my $file, '<', '/proc/uptime' or refuse($!);
    return (split ' ', <$file>)[0];
}

my $mac = pack 'H*', value('address') =~ tr/://dr;
my %silent = map { (inet_pton(/:/ ? AF_INET6 : AF_INET, $_) // refuse("$_ is not an address")) => $_ } split /,/, $addresses;
my $asked = keys %silent;

socket my $socket, $AF_PACKET, $SOCK_RAW, 0 or refuse($!);
bind $socket, pack('S S i S C C a8', $AF_PACKET, unpack('S', pack 'n', $ALL), value('ifindex'), 0, 0, 0, '') or refuse($!);
setsockopt $socket, $SOL_PACKET, $ADD_MEMBERSHIP, pack('i S S a8', value('ifindex'), $ALLMULTI, 0, '') or refuse($!);

sub receive {
    vec(my $ready = '', fileno $socket, 1) = 1;
    select $ready, undef, undef, $_[0] or return 0;
    recv $socket, my $frame, 2048, 0;
    my $address = delete $silent{owner($frame . "\0" x 80)};
    print "$address ", join(':', unpack 'x6 (H2)6', $frame), "\n" if $address;
    return 1;
}

for (1 .. 2 * $seconds) {
    my $until = now() + 0.5;
    for my $target (sort keys %silent) {
        defined send $socket, length $target == 4 ? arp($mac, $target) : solicitation($mac, $target), 0 or refuse($!);
        for (1 .. 100) { receive(0.001) or last }    # This paces the probes, and keeps the socket's buffer from filling.
    }
    receive(0.05) while %silent && now() < $until;
}
exit(keys %silent < $asked ? 0 : 1);
