package records

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// maxURL is the maximum length of a webhook's URL, in bytes.
const maxURL = 1 << 10

// ErrHostNotAllowed reports that a host is not on the list of allowed hosts.
var ErrHostNotAllowed = errors.New("webhooks to this host are not allowed")

// HostNotAllowed returns an error that wraps [ErrHostNotAllowed] and names the remedy.
func HostNotAllowed(host string) error {
	return fmt.Errorf(`%s: %w; an administrator can run "mw webhook allow %[1]s"`, host, ErrHostNotAllowed)
}

// WebhookHostOf validates a webhook's URL, and returns the entry of the allow list that permits it. Its errors
// do not quote the URL, which may contain a token.
//
// An entry is a host with an optional port. An entry without a port permits only HTTPS on port 443.
func WebhookHostOf(rawURL string) (string, error) {
	u, err := url.Parse(rawURL)
	switch {
	case len(rawURL) > maxURL:
		return "", fmt.Errorf("the URL has %d bytes, but at most %d are allowed", len(rawURL), maxURL)
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "":
		return "", errors.New("invalid URL: want a URL such as https://example.com/hook")
	case u.User != nil:
		return "", errors.New("the URL must not contain a user name or password; the receiver can verify the signature instead")
	case u.Scheme == "http" && u.Port() == "":
		return ParseWebhookHost(net.JoinHostPort(u.Hostname(), "80"))
	}
	host, err := ParseWebhookHost(u.Host)
	if _, _, noPort := net.SplitHostPort(host); err == nil && noPort != nil && u.Scheme == "http" {
		return "", errors.New("the URL has the scheme http but the port 443; use https")
	}
	return host, err
}

// ParseWebhookHost returns the canonical form of an entry of the allow list: lower case, and without the port 443.
func ParseWebhookHost(text string) (string, error) {
	invalid := fmt.Errorf("invalid host %.60q: want an ASCII name or an IP address with an optional port, such as example.com or 10.0.0.5:8080", text)
	name, port, err := net.SplitHostPort(text)
	if err != nil {
		if name, port, err = net.SplitHostPort(text + ":443"); err != nil {
			return "", invalid
		}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return "", invalid
	}
	if ip, err := netip.ParseAddr(name); err == nil && ip.Zone() == "" {
		name = ip.String()
	} else if !isHostName(name) {
		return "", invalid
	}
	return strings.TrimSuffix(net.JoinHostPort(strings.ToLower(name), strconv.Itoa(int(number))), ":443"), nil
}

func isHostName(name string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
	return name != "" && len(name) <= 253 && name[0] != '.' && name[0] != '-' && strings.Trim(name, letters) == ""
}
