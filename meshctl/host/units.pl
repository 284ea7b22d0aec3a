# What `systemctl show` would print of units (merging.py), as in shortcuts.pl. It has systemd tell some hundred properties of
# each unit, whichever it prints. This asks on the same socket for those that all kinds of units have.
# Messages: "Message Protocol" in the D-Bus specification. Methods: org.freedesktop.systemd1(5).

my $SYSTEMD = "org.freedesktop.systemd1";
my $OBJECT = "/org/freedesktop/systemd1";
my $PROPERTIES = "Id,ActiveState,UnitFileState,NeedDaemonReload,Job";

sub unit_states {
    my @names = splice @_, 6;
    return if "@_" ne "systemctl show --all -p $PROPERTIES --" || !@names;
    return if grep { !/\A[\w.:@-]+(?:\*|\.(?:service|socket|target|timer))\z/a } @names;    # others it would rewrite
    my $bus = connected("/run/systemd/private") // return;
    syswrite($bus, "\0AUTH EXTERNAL 30\r\nBEGIN\r\n") && <$bus> =~ /\AOK / or return;    # 30: the user "0"
    my @shown = eval { map { unit_state($bus, $_) } map { unit_objects($bus, $_) } @names };
    return $@ ? undef : join "\n", @shown;
}

# Of a pattern, the units that are loaded.
sub unit_objects {
    my ($bus, $name) = @_;
    return "$OBJECT/unit/" . $name =~ s/([^A-Za-z0-9])/sprintf "_%02x", ord $1/ger if $name !~ /\*/;
    my $patterns = pack "V V/a*", 0, pack "V/a* x", $name;
    return bus_call($bus, $OBJECT, "$SYSTEMD.Manager", "ListUnitsByPatterns", "asas", $patterns) =~ m{\0($OBJECT/unit/\w+)\0}g;
}

sub unit_state {
    my ($bus, $object) = @_;
    my $all = bus_call($bus, $object, "org.freedesktop.DBus.Properties", "GetAll", "s", pack "V/a* x", "$SYSTEMD.Unit");
    return join "", map { "$_\n" } (
        (map { "$_=" . property($all, $_, "s", "x!4 V/a") } qw(Id ActiveState UnitFileState)),
        "Job=" . (property($all, "Job", "(uo)", "x!8 V") || ""),
        "NeedDaemonReload=" . (property($all, "NeedDaemonReload", "b", "x!4 V") ? "yes" : "no"),
    );
}

# No text can be taken for a name with its type: texts have no zero bytes.
sub property {
    my ($all, $name, $type, $layout) = @_;
    my $key = pack "V/a* x C/a* x", $name, $type;
    (my $at = index $all, $key) >= 0 or die;
    return scalar unpack "x" . ($at + length $key) . " $layout", $all;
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

