package option

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Logins holds the machines that GNU parallel's --sshlogin and --sshloginfile name.
type Logins struct {
	Hosts   []string // sorted, without duplicates
	Ignored string   // the first login that has more than a host name, such as a user or a CPU count
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// ParseLogins parses logins that are separated by commas or newlines. A login has the form
// [@GROUP/][CPUS/][SSH COMMAND ][USER@]HOST[:PORT]. The hosts ":" and "localhost" stand for localHost.
// A comment starts with #.
func ParseLogins(text, localHost string) (l Logins, err error) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for login := range strings.SplitSeq(line, ",") {
			if login = strings.TrimSpace(login); login == "" {
				continue
			}
			host := login[strings.LastIndexAny(login, " \t/@")+1:]
			name, _, _ := strings.Cut(host, ":")
			if host == ":" || name == "localhost" {
				name = localHost
			}
			if !hostName.MatchString(name) || login == "@"+host {
				return Logins{}, fmt.Errorf("%.60q does not end in a host name", login)
			}
			if words := strings.Fields(login); len(words) > 1 && !strings.Contains(words[0], "ssh") {
				return Logins{}, fmt.Errorf("%.60q has several words: separate hosts with commas or newlines", login)
			}
			if l.Ignored == "" && login != name && login != ":" && login != "localhost" {
				l.Ignored = login
			}
			l.Hosts = append(l.Hosts, name)
		}
	}
	if len(l.Hosts) == 0 {
		return Logins{}, errors.New("no host is listed")
	}
	slices.Sort(l.Hosts)
	l.Hosts = slices.Compact(l.Hosts)
	return l, nil
}
