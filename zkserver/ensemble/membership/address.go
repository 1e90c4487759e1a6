package membership

import "net"

// OnlyHere reports whether address has a wildcard or loopback host, which other machines cannot
// connect to. Operators often use such an address for a server's own line in its configuration
// file.
func OnlyHere(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || host == "localhost" || ip != nil && (ip.IsUnspecified() || ip.IsLoopback()))
}

// SeenFrom returns the address at which to reach a server that connects from remote and advertises
// address. That is normally the advertised address. If a remote server advertises a wildcard or
// loopback address, SeenFrom returns known if that is routable, and otherwise remote's host with
// the advertised port.
func SeenFrom(remote, address, known string) string {
	host, _, err := net.SplitHostPort(remote)
	_, port, addressErr := net.SplitHostPort(address)
	if err != nil || addressErr != nil || !OnlyHere(address) || OnlyHere(remote) {
		return address
	}
	if known != "" && !OnlyHere(known) {
		return known
	}
	return net.JoinHostPort(host, port)
}
