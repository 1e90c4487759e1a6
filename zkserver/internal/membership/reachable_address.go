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

// SeenFrom returns the address at which to reach a server that has connected to this member. The
// remote parameter is the connection's source address, and the address parameter is the address
// that the server advertises. The result is normally the advertised address.
//
// If a server on another machine advertises a wildcard or loopback address, the result is the known
// parameter, provided that it holds a routable address. Otherwise the result is the source host
// with the advertised port.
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
