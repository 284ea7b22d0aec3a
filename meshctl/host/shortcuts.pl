# What the most frequent queries would print, without starting them. Each gets a command's arguments, and returns
# undef unless all is plain: then the command itself runs, and says what is wrong in its own words.

# `cat -- FILE`, `cat /FILE`
sub file_content {
    my $plain = @_ == 3 && $_[1] eq "--" && $_[2] ne "-" || @_ == 2 && $_[1] =~ m{\A/};
    return if !$plain || $_[0] ne "cat" || !-f $_[-1];
    open my $file, "<", $_[-1] or return;
    return to_the_end($file);
}

# `incus query PATH`: the same JSON, with other blanks and in the server's order. The client asks for /1.0 before each
# request, and costs ten times as much. It may wait for long, so it is for a process of its own.
sub incus_answer {
    return if @_ != 3 || "@_[0, 1]" ne "incus query" || $_[2] !~ m{\A/1\.0[!-~]*\z};
    my $incus = connected(($ENV{INCUS_DIR} // "/var/lib/incus") . "/unix.socket") // return;
    syswrite $incus, "GET $_[2] HTTP/1.0\r\nHost: incus\r\n\r\n" or return;
    my $said = to_the_end($incus) // return;
    my ($json) = $said =~ m<\AHTTP/\S+ 200 .*?\r\n\r\n\{"type":"sync",[^{\[]*"metadata":(.*)\}\n\z>s or return;
    return $json eq "{}" || $json eq "null" ? "" : "$json\n";
}

# `ceph-ask` with one question to a daemon's own socket (roles/ceph_config), where that answers at once: Python's start costs ten
# times as much. For a process of its own, too.
sub daemon_answer {
    return if @_ != 3;
    my ($question, $path) = $_[2] =~ m<\A(\{"format": "json", "prefix": "\w+"), "to": "(/[^"\\]+)"\}\z> or return;
    my $daemon = connected($path) // return;
    syswrite $daemon, "$question}\0" or return;
    select(my $readable = bits(fileno $daemon), undef, undef, 0.5) > 0 or return;
    my ($size, $text) = unpack "N a*", to_the_end($daemon) // return;
    return if !$size || $size != length $text || $text =~ /[^\n -~]/;
    return sprintf qq([{"status": 0, "output": "%s", "error": ""}]\n), $text =~ s/["\\]/\\$&/gr =~ s/\n/\\n/gr;
}

sub connected {
    my ($AF_UNIX, $SOCK_STREAM) = (1, 1);
    socket my $link, $AF_UNIX, $SOCK_STREAM, 0 or return;
    return connect($link, pack "S Z108", $AF_UNIX, $_[0]) ? $link : undef;
}

sub to_the_end {
    my ($text, $got) = ("", 1);
    $got = sysread $_[0], $text, 1 << 16, length $text while $got;
    return defined $got ? $text : undef;
}

