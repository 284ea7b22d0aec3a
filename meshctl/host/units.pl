# What `systemctl show` would print of units (merging.py), as in shortcuts.pl. Whichever properties it prints, it has systemd
# find out some hundred of each unit. This asks on the same socket for those that are wanted.
# Messages: "Message Protocol" in the D-Bus specification. Methods: org.freedesktop.systemd1(5).

my $SYSTEMD = "org.freedesktop.systemd1";

sub unit_states {
    my @names = splice @_, 6;
    my ($wanted) = "@_" =~ /\Asystemctl show --all -p ([\w,]+) --\z/ or return;
    return if !@names || grep { !/\A[\w.:@-]+(?:\*|\.(?:service|socket|target|timer))\z/a } @names;    # others it rewrites
    my $bus = connected("/run/systemd/private") // return;
    syswrite($bus, "\0AUTH EXTERNAL 30\r\nBEGIN\r\n") && <$bus> =~ /\AOK / or return;    # 30: the user "0"
    my @shown = eval { map { unit_state($bus, $_, split /,/, $wanted) } units($bus, @names) };
    return $@ ? undef : join "\n", @shown;
}

# Of a pattern, those that are loaded.
sub units {
    my $bus = shift;
    my @patterns = grep { /\*/ } @_;
    my @named = listed($bus, "ListUnitsByNames", "as", texts(grep { !/\*/ } @_));
    return @named, @patterns ? listed($bus, "ListUnitsByPatterns", "asas", texts() . texts(@patterns)) : ();
}

sub texts { pack "V/a*", pack "(x!4 V/a* x)*", @_ }

sub listed {
    my ($bus, @request) = @_;
    my $answer = bus_call($bus, "/org/freedesktop/systemd1", "$SYSTEMD.Manager", @request);
    my @fields = unpack "x8 (x!8 (x!4 V/a x)7 x!4 V (x!4 V/a x)2)*", $answer;
    my @units;
    while (my ($id, undef, undef, $state, undef, undef, $object, $job) = splice @fields, 0, 10) {
        push @units, {Id => $id, ActiveState => $state, Job => $job || "", object => $object};
    }
    return @units;
}

sub unit_state {
    my ($bus, $unit, @wanted) = @_;
    return join "", map { "$_=" . ($unit->{$_} // property($bus, $unit->{object}, $_)) . "\n" } @wanted;
}

sub property {
    my ($bus, $object, $name) = @_;
    my $asked = pack "(x!4 V/a* x)2", "$SYSTEMD.Unit", $name;
    my $answer = bus_call($bus, $object, "org.freedesktop.DBus.Properties", "Get", "ss", $asked);
    my ($type, $number, $rest) = unpack "C/a x x!4 V a*", $answer;
    return $type eq "s" ? substr $rest, 0, $number : $type eq "b" ? ($number ? "yes" : "no") : die;
}

# The body of the answer. Signals, which systemd sends to everybody here, are passed over.
sub bus_call {
    my ($bus, $object, $interface, $method, $types, $body) = @_;
    my ($CALL, $RETURN, $SIGNAL) = (1, 2, 4);
    my @texts = (1, "o", $object, 2, "s", $interface, 3, "s", $method);
    my $fields = pack "(C C/a* x V/a* x x!8)3 C C/a* x C/a* x", @texts, 8, "g", $types;
    syswrite $bus, pack("a C3 V2 V/a* x!8", "l", $CALL, 0, 1, length $body, 1, $fields) . $body or die;
    while (read($bus, my $head, 16) == 16) {
        my ($order, $kind, $size, $skip) = unpack "a C x2 V x4 V", $head;
        $skip += -$skip % 8;
        $order eq "l" && read($bus, my $rest, $skip + $size) == $skip + $size or die;
        return substr $rest, $skip if $kind == $RETURN;
        $kind == $SIGNAL or die;
    }
    die;
}

