package zoocfg

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/security/sasl"
)

// SASL configures SASL authentication of clients.
type SASL struct {
	Passwords   map[string]string // by user name; empty if SASL is off
	SuperUsers  []string
	AllowFailed bool // keep a connection open after its authentication has failed
}

// saslSettings holds the keys from which LoadSASL builds Config.SASL.
type saslSettings struct {
	file, section, superPassword    string
	provider, required, allowFailed bool
	superUsers                      map[string]string // by key: "superUser" or "superUser.SUFFIX"
}

const (
	jaasKey          = "java.security.auth.login.config"
	superPasswordKey = "SASLAuthenticationProvider.superPassword"
	addJAASFile      = "add " + jaasKey + "=/path/to/jaas.conf"
)

var saslKeys = []key{
	{name: jaasKey, set: text(func(c *Config) *string { return &c.sasl.file })},
	{name: "sasl.serverconfig", set: text(func(c *Config) *string { return &c.sasl.section })},
	{name: superPasswordKey, set: text(func(c *Config) *string { return &c.sasl.superPassword })},
	{name: "superUser", set: setNothing},
	{name: "allowSaslFailedClients", set: func(c *Config, v string) error {
		c.sasl.allowFailed = strings.EqualFold(v, "true") // like Java's Boolean.getBoolean
		return nil
	}},
	{name: "sessionRequireClientSASLAuth", set: boolean(func(c *Config) *bool { return &c.sasl.required })},
}

func setAuthProvider(c *Config, class string) error {
	if strings.TrimPrefix(class, providerPackage) == "SASLAuthenticationProvider" {
		c.sasl.provider = true
	}
	return nil
}

func (s *saslSettings) setSuperUser(key, user string) {
	if s.superUsers == nil {
		s.superUsers = map[string]string{}
	}
	s.superUsers[strings.TrimPrefix(key, "zookeeper.")] = user
}

func (c *Config) requiresSASL() bool {
	return c.sasl.required || c.EnforceAuth && slices.Contains(c.AuthSchemes, "sasl")
}

// errNoUsers marks a JAAS file that is not meant for a server.
var errNoUsers = errors.New("provides no users")

// LoadSASL applies the JVM's system properties, reads the JAAS file with readFile and sets c.SASL.
// Call it after all keys are set, and before [Config.Check]. As in Apache ZooKeeper, keys that are
// already set override the properties.
//
// As in Apache ZooKeeper, SASL stays off if the JAAS file has only sections for clients.
func (c *Config) LoadSASL(name string, properties map[string]string, readFile func(string) ([]byte, error)) error {
	explicit := c.Given(jaasKey) && c.seen[jaasKey] == 0 // by Set
	if !c.Given(jaasKey) && properties[jaasKey] != "" {
		c.sasl.file = properties[jaasKey]
		c.Properties = append(c.Properties, jaasKey)
	}
	if err := c.setProperties(properties); err != nil {
		return err
	}
	if c.sasl.required {
		c.EnforceAuth, c.AuthSchemes = true, []string{"sasl"}
	}
	if c.sasl.file == "" {
		if s := c.sasl; s.provider || s.allowFailed || len(s.superUsers) > 0 || s.section != "" || s.superPassword != "" {
			c.Warnings = append(c.Warnings, Warning{File: name, Key: "SASL", Text: "is off, so its settings have no effect: " + addJAASFile})
		}
		return nil
	}
	passwords, err := c.sasl.readPasswords(properties, readFile)
	if err != nil {
		problem := fmt.Sprintf("the JAAS file %s %v", c.sasl.file, err)
		if explicit || c.requiresSASL() || !errors.Is(err, errNoUsers) {
			return &Error{File: name, Text: problem}
		}
		if c.sasl.provider {
			c.Warnings = append(c.Warnings, Warning{File: name, Key: "SASL", Text: "is off, because " + problem})
		}
		return nil
	}
	c.SASL = SASL{Passwords: passwords, SuperUsers: slices.Sorted(maps.Values(c.sasl.superUsers)), AllowFailed: c.sasl.allowFailed}
	return nil
}

// readPasswords returns the users in the server's section of the JAAS file. Like Apache ZooKeeper,
// it accepts them from any login module. An error's text continues a sentence about the file.
func (s *saslSettings) readPasswords(properties map[string]string, readFile func(string) ([]byte, error)) (map[string]string, error) {
	text, err := readFile(jaasPath(s.file, properties))
	if err != nil {
		return nil, fmt.Errorf("is unreadable: %w", err)
	}
	sections, err := sasl.ParseJAAS(string(text))
	if err != nil {
		return nil, fmt.Errorf("is invalid: %w", err)
	}
	section := cmp.Or(s.section, "Server")
	passwords := map[string]string{}
	for _, module := range sections[section] {
		if strings.HasSuffix(module.Class, "Krb5LoginModule") {
			return nil, fmt.Errorf("uses Kerberos in section %s, and mw does not support Kerberos: "+
				"use DigestLoginModule, or turn SASL off with --set %s=", section, jaasKey)
		}
		for option, value := range module.Options {
			if user, ok := strings.CutPrefix(option, "user_"); ok {
				if passwords[user], err = sasl.ExpandProperties(value, properties); err != nil {
					return nil, fmt.Errorf("has an invalid password for %q: %w", user, err)
				}
			}
		}
	}
	if len(passwords) == 0 {
		return nil, fmt.Errorf(`%w: add user_NAME="PASSWORD" to section %s, or select another section with sasl.serverconfig`,
			errNoUsers, section)
	}
	if _, ok := passwords["super"]; ok && s.superPassword != "" {
		passwords["super"] = s.superPassword
	}
	return passwords, nil
}

// jaasPath converts the location of a JAAS file to a path. Java accepts a leading "=", references
// to system properties, and a file URL.
func jaasPath(location string, properties map[string]string) string {
	location = strings.TrimPrefix(location, "=")
	if expanded, err := sasl.ExpandProperties(location, properties); err == nil {
		location = expanded
	}
	if u, err := url.Parse(location); err == nil && u.Scheme == "file" {
		return cmp.Or(u.Path, u.Opaque)
	}
	return location
}
