package zoocfg

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
)

// A key describes one configuration key and how it is handled.
type key struct {
	name    string   // name in zoo.cfg
	aliases []string // system property names that differ from "zookeeper." + name

	// The set function parses the value and stores it. Its error text is printed after the key and
	// the value, so the text should read like "must be …". An [adjustedValue] error is reported as
	// a warning, and its text is printed after the key alone.
	set func(*Config, string) error

	// The refusal field is set if some values ask for a restriction that the server cannot enforce.
	// A key with neither set nor refusal is harmless.
	refusal *refusal

	repeatable bool // the key may appear more than once
	members    bool // the key is handled by setMember
}

func (k *key) isHarmless() bool { return k.set == nil && k.refusal == nil }

// An adjustedValue is a warning that a key took effect with a different value than requested.
type adjustedValue string

func (r adjustedValue) Error() string { return string(r) }

// The malformed type is the error for an invalid number or boolean. Its text describes the expected
// value.
type malformed string

func (m malformed) Error() string { return string(m) }

// requiredValueKeys lists the keys for which an empty value prevents Apache ZooKeeper from starting, or
// means false although the default is true. For other keys, an empty value selects the default.
// See QuorumPeerConfig.parseProperties.
var requiredValueKeys = []string{
	"dataDir", "dataLogDir", "electionAlg", "peerType", "metricsProvider.className",
	"clientPort", "secureClientPort", "tickTime", "maxClientCnxns", "minSessionTimeout", "maxSessionTimeout", "initLimit", "syncLimit",
	"standaloneEnabled", "reconfigEnabled", "quorumListenOnAllIPs", "sslQuorum", "portUnification",
	"DigestAuthenticationProvider.enabled", "datadir.autocreate", "db.autocreate",
}

// lenientKeys lists the keys for which a malformed value selects the default, as in Apache ZooKeeper.
// Their defaults are safe. For other keys, the default could drop the intended restriction.
var lenientKeys = []string{
	"preAllocSize", "snapCount", "snapSizeLimitInKb", "fsync.warningthresholdms", "jute.maxbuffer", "extendedTypesEnabled",
	"znode.container.checkIntervalMs", "znode.container.maxPerMinute", "znode.container.maxNeverUsedIntervalMs",
	"readonlymode.enabled", "client.portUnification", "ssl.quorum.hostnameVerification", "admin.idleTimeout", "metricsProvider.exportJvmInfo",
}

// tables returns all keys that have a fixed name.
func tables() []key {
	return slices.Concat(supportedKeys, saslKeys, extensionKeys, refusedKeys, refusedJavaKeys, mistakenKeys, harmlessKeys())
}

// keys returns an index of all keys by name and alias.
var keys = sync.OnceValue(func() map[string]*key {
	all := make(map[string]*key)
	rows := tables()
	for i := range rows {
		for _, name := range append([]string{rows[i].name}, rows[i].aliases...) {
			all[name] = &rows[i]
		}
	}
	return all
})

// prefixKeys lists the keys that have a variable suffix, such as server.1.
var prefixKeys = []key{
	{name: "server.", repeatable: true, members: true, set: setNothing},
	{name: "group.", repeatable: true, members: true, set: setNothing},
	{name: "weight.", repeatable: true, members: true, set: setNothing},
	{name: "authProvider.", repeatable: true, set: setAuthProvider, refusal: providerRefusal},
	{name: "superUser.", repeatable: true, set: setNothing},
}

func setNothing(*Config, string) error { return nil }

// IsKey reports whether name is a known key or system property.
func IsKey(name string) bool {
	_, ok := findKey(name)
	return ok
}

func findKey(name string) (*key, bool) {
	name = strings.TrimPrefix(name, "zookeeper.")
	if k, ok := keys()[name]; ok {
		return k, true
	}
	for i := range prefixKeys {
		if strings.HasPrefix(name, prefixKeys[i].name) {
			return &prefixKeys[i], true
		}
	}
	return nil, false
}

// The functions below return setters, for use in the set field of a [key].

func text(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, v string) error {
		*field(c) = v
		return nil
	}
}

// host returns a setter for an address without a port. An IPv6 address may be in brackets. As in
// Java, an empty value means the loopback address, not all addresses.
func host(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, v string) error {
		if bare := strings.TrimSuffix(strings.TrimPrefix(v, "["), "]"); strings.Contains(bare, ":") {
			v = bare
		}
		*field(c) = cmp.Or(v, "127.0.0.1")
		return nil
	}
}

// limit returns a setter for a numeric limit. Both 0 and negative values disable the limit.
func limit(field func(*Config) *int) func(*Config, string) error {
	return func(c *Config, v string) error {
		if n, err := strconv.ParseInt(v, 10, 32); err == nil && n < 0 {
			v = "0"
		}
		return number(field, 0, 1<<30, "a number")(c, v)
	}
}

func number[T int | int64](field func(*Config) *T, low, high int64, what string) func(*Config, string) error {
	return scaled(field, 1, low, high, what)
}

// scaled returns a setter for an integer in the range [low, high]. The setter multiplies the
// integer by the factor before it stores it.
func scaled[T int | int64](field func(*Config) *T, factor, low, high int64, what string) func(*Config, string) error {
	return func(c *Config, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < low || n > high {
			return malformed(fmt.Sprintf("must be %s from %d to %d", what, low, high))
		}
		*field(c) = T(n * factor)
		return nil
	}
}

// memory returns a setter for a number of bytes, with an optional suffix as in the JVM's -Xmx.
func memory(field func(*Config) *int64) func(*Config, string) error {
	return func(c *Config, v string) error {
		n, ok := notation.ParseSize(strings.ToUpper(v))
		if !ok {
			n, _ = strconv.ParseInt(v, 10, 64)
		}
		if n < 1<<20 || n > 1<<40 {
			return errors.New("must be a size from 1M to 1T, such as 512M or 4G")
		}
		*field(c) = n
		return nil
	}
}

// millis returns a setter for a duration in milliseconds.
func millis(field func(*Config) *time.Duration, low int64) func(*Config, string) error {
	const high = 24 * 60 * 60 * 1000 * 365
	return func(c *Config, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < low || n > high {
			return malformed(fmt.Sprintf("must be a number of milliseconds from %d to %d", low, int64(high)))
		}
		*field(c) = time.Duration(n) * time.Millisecond
		return nil
	}
}

func boolean(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, v string) error {
		on, err := parseBool(v)
		if err == nil {
			*field(c) = on
		}
		return err
	}
}

func parseBool(v string) (bool, error) {
	switch strings.ToLower(v) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, malformed("must be true or false")
}

// list returns a setter for a comma-separated list.
func list(field func(*Config) *[]string) func(*Config, string) error {
	return func(c *Config, v string) error {
		*field(c) = splitList(v)
		return nil
	}
}

func splitList(v string) (words []string) {
	for word := range strings.SplitSeq(v, ",") {
		if word = strings.TrimSpace(word); word != "" {
			words = append(words, word)
		}
	}
	return words
}

// oneOf returns a setter that accepts only the given values, ignoring case.
func oneOf(field func(*Config) *string, values ...string) func(*Config, string) error {
	return func(c *Config, v string) error {
		i := slices.IndexFunc(values, func(s string) bool { return strings.EqualFold(s, v) })
		if i < 0 {
			return fmt.Errorf("must be one of %s", strings.Join(values, ", "))
		}
		if field != nil {
			*field(c) = values[i]
		}
		return nil
	}
}
