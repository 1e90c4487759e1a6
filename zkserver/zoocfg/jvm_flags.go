package zoocfg

import (
	"maps"
	"slices"
	"strings"
)

// jvmFlags is the source of system properties in errors and warnings.
const jvmFlags = "JVM flags"

// Apache ZooKeeper turns most keys of zoo.cfg into the system property "zookeeper." + key, and then
// reads that property. The two tables below list the exceptions among the keys that take effect here.

// bareKeys lists the keys whose system property has no prefix.
var bareKeys = []string{
	"jute.maxbuffer", "readonlymode.enabled", "java.net.preferIPv4Stack",
	"znode.container.checkIntervalMs", "znode.container.maxPerMinute", "znode.container.maxNeverUsedIntervalMs",
}

// fileOnlyKeys lists the keys that have no system property. An entry that ends in a dot is a prefix.
// See QuorumPeerConfig.parseProperties.
var fileOnlyKeys = []string{
	"dataDir", "dataLogDir", "clientPort", "clientPortAddress", "secureClientPort", "secureClientPortAddress",
	"tickTime", "maxClientCnxns", "minSessionTimeout", "maxSessionTimeout", "initLimit", "syncLimit", "electionAlg",
	"quorumListenOnAllIPs", "peerType", "dynamicConfigFile", "standaloneEnabled", "reconfigEnabled",
	"sslQuorum", "portUnification", "server.", "group.", "weight.", "metricsProvider.",
}

// propertyOf returns the system property from which Apache ZooKeeper reads a key, or "" if there is
// none. The name parameter is the key's name or alias, without the prefix.
func propertyOf(k *key, name string) string {
	fileOnly := slices.ContainsFunc(fileOnlyKeys, func(entry string) bool {
		return k.name == entry || strings.HasSuffix(entry, ".") && strings.HasPrefix(k.name, entry)
	})
	switch {
	case fileOnly:
		return ""
	case slices.Contains(bareKeys, k.name):
		return k.name
	case k.repeatable:
		return "zookeeper." + name
	}
	return "zookeeper." + k.name
}

// setProperties applies the system properties that Apache ZooKeeper would apply. Keys that are
// already set override them. Other properties are ignored, with a warning if they resemble a key.
func (c *Config) setProperties(properties map[string]string) error {
	given := maps.Clone(c.seen)
	// The order matters: client.portUnification comes before the ssl keys that it enables.
	for _, property := range slices.Sorted(maps.Keys(properties)) {
		name, value := strings.TrimPrefix(property, "zookeeper."), properties[property]
		k, known := findKey(name)
		if !known || name == jaasKey {
			continue
		}
		warn := func(text string) {
			c.Warnings = append(c.Warnings, Warning{File: jvmFlags, Key: property, Text: text})
		}
		right := propertyOf(k, name)
		if property == right {
			if err := c.lines[name].checkAgainst(value, "the JVM flag -D"+property); err != nil {
				return err
			}
		}
		_, overridden := given[k.name]
		_, superUserGiven := c.sasl.superUsers[name]
		switch {
		case overridden && property == right && slices.Contains(bareKeys, k.name) && value != c.values[k.name]:
			// Apache ZooKeeper ignores these keys in zoo.cfg, so it would use the flag's value.
			warn("is " + value + ", but zoo.cfg or --set overrides it with " + c.values[k.name])
		case overridden, superUserGiven, c.isUnusedTLSKey(k.name, given):
		case k.set == nil:
			// A refused key counts under any name, because its author expects the restriction.
			if err := c.Set(jvmFlags, property, value); err != nil {
				return err
			}
		case k.name == "sslQuorum" && !isOff(value) && hasMembers(c):
			// The Administrator's Guide lists this property, but Apache ZooKeeper does not read it.
			return &Error{File: jvmFlags, Text: property + " has no effect, so members would not use TLS: set sslQuorum in zoo.cfg"}
		case right == "":
			warn("has no effect, as in Apache ZooKeeper: set it in zoo.cfg")
		case property != right:
			warn("has no effect, as in Apache ZooKeeper: the property is named " + right)
		default:
			if err := c.Set(jvmFlags, property, value); err != nil {
				return err
			}
			c.Properties = append(c.Properties, property)
		}
	}
	return nil
}

// isUnusedTLSKey reports whether a key describes TLS that the server does not use, or the type of a
// store whose location zoo.cfg has replaced. Sites share such flags between servers and clients.
func (c *Config) isUnusedTLSKey(name string, given map[string]int) bool {
	if store, ok := strings.CutSuffix(name, "Store.type"); ok {
		if _, replaced := given[store+"Store.location"]; replaced {
			return true
		}
	}
	if strings.HasPrefix(name, "ssl.quorum.") {
		return !usesPeerTLS(c)
	}
	_, hasCertificate := given["ssl.keyStore.location"]
	return strings.HasPrefix(name, "ssl.") && c.SecureClientPort == 0 && !c.PortUnification && !hasCertificate
}
