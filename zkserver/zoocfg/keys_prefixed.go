package zoocfg

import (
	"fmt"
	"strconv"
	"strings"
)

// In zoo.cfg, Apache ZooKeeper ignores a key that has the prefix "zookeeper.". This server applies such a key,
// unless that would make it more open than Apache ZooKeeper.

// looseningValues lists the values that lift a restriction of the default configuration.
var looseningValues = map[string]func(string) bool{
	"skipACL":                         isOneOf("yes"),
	"ssl.clientAuth":                  isOneOf("none", "want"),
	"ssl.quorum.hostnameVerification": isOneOf("false", "no", "off", "0"),
	"portUnification":                 isOn,
	"reconfigEnabled":                 isOn,
	"allowSaslFailedClients":          isOneOf("true"),
	"4lw.commands.whitelist":          func(v string) bool { return v != "" && v != "srvr" },
	"maxClientCnxns": func(v string) bool {
		n, err := strconv.Atoi(v)
		return err == nil && (n <= 0 || n > defaults().MaxClientConns)
	},

	"DigestAuthenticationProvider.superDigest": isSet,
	"X509AuthenticationProvider.superUser":     isSet,
	"superUser":                                isSet,
	"superUser.":                               isSet,
}

func isOn(v string) bool  { return !isOff(v) }
func isSet(v string) bool { return v != "" }

// A fileLine is a line of zoo.cfg.
type fileLine struct {
	file string
	property
}

func (l fileLine) isPrefixed() bool { return strings.HasPrefix(l.key, "zookeeper.") }

func (l fileLine) errorf(format string, args ...any) error {
	return &Error{File: l.file, Line: l.line, Text: l.key + " " + fmt.Sprintf(format, args...)}
}

// addLine records a line for the key k. It fails if a prefixed key lifts a restriction, or contradicts the same key
// without the prefix.
func (c *Config) addLine(k *key, l fileLine) error {
	bare := strings.TrimPrefix(l.key, "zookeeper.")
	if loosens := looseningValues[k.name]; l.isPrefixed() && loosens != nil && loosens(l.value) {
		return l.errorf("lifts a restriction, but Apache ZooKeeper ignores it because of its prefix: remove the line, or write the key as %s", bare)
	}
	if k.isHarmless() {
		return nil
	}
	earlier, twice := c.lines[bare]
	c.lines[bare] = l
	switch {
	case !twice || earlier.isPrefixed() == l.isPrefixed():
		return nil
	case l.isPrefixed():
		return l.checkAgainst(earlier.value, fmt.Sprint("line ", earlier.line))
	}
	return earlier.checkAgainst(l.value, fmt.Sprint("line ", l.line))
}

// checkAgainst fails if the line has a prefixed key, and differs from the value that Apache ZooKeeper takes from source.
func (l fileLine) checkAgainst(value, source string) error {
	if !l.isPrefixed() || l.value == value {
		return nil
	}
	return l.errorf("contradicts %s, and Apache ZooKeeper ignores this line because of its prefix: remove one of the two", source)
}
