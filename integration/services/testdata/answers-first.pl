# A health page that answers before it has read the request, as one made with netcat does. Its argument is a port.
# It prints a line for each answer.
use IO::Socket::INET;
$SIG{PIPE} = 'IGNORE';
$| = 1;
my $server = IO::Socket::INET->new(LocalPort => $ARGV[0], Listen => 16, ReuseAddr => 1) or die $!;
while (my $client = $server->accept) {
    syswrite $client, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nup\n";
    sysread $client, my $request, 4096;
    close $client;
    print "answered\n";
}
