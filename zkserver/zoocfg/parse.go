package zoocfg

import (
	"cmp"
	"crypto"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Parse parses the text of a zoo.cfg. The name parameter is the file name to use in errors and
// warnings. A non-nil error is an *[Error].
func Parse(name string, text []byte) (Config, error) {
	c := defaults()
	if err := checkEncoding(name, text); err != nil {
		return c, err
	}
	for _, p := range properties(string(text)) {
		if err := c.set(name, p.line, p.key, p.value); err != nil {
			return c, err
		}
	}
	return c, nil
}

// ParseServers adds the members from a dynamic configuration file. The file may contain only the
// keys "server.N", "group.N", "weight.N" and "version"; any other key is an error.
func (c *Config) ParseServers(name string, text []byte) error {
	if err := checkEncoding(name, text); err != nil {
		return err
	}
	for _, p := range properties(string(text)) {
		kind, _, _ := strings.Cut(p.key, ".")
		if kind != "server" && kind != "group" && kind != "weight" && p.key != "version" {
			return &Error{File: name, Line: p.line, Text: fmt.Sprintf("%s does not belong in a dynamic configuration file: move it to zoo.cfg", p.key)}
		}
		if p.key == "version" {
			continue
		}
		if err := c.set(name, p.line, p.key, p.value); err != nil {
			return err
		}
	}
	return nil
}

// Set sets one key, overriding the file. The key may be given by its name in zoo.cfg or by the name
// of its Java system property. The from parameter describes the setting's source in errors and
// warnings.
func (c *Config) Set(from, key, value string) error {
	return c.set(from, 0, strings.TrimSpace(key), strings.TrimSpace(value))
}

// Check validates the complete configuration and fills in derived defaults. Call it after all keys
// are set. If several keys are refused, it joins their errors.
func (c *Config) Check(name string) error {
	if s := c.Servers; len(s) == 1 && s[0].ClientPort != 0 {
		c.ClientPort = cmp.Or(c.ClientPort, s[0].ClientPort)
		c.narrowClientAddress(s[0].ClientAddress)
	}
	if err := c.checkRefusals(name); err != nil {
		return err
	}
	c.warnAboutUnusable(name)
	fail := func(format string, args ...any) error { return &Error{File: name, Text: fmt.Sprintf(format, args...)} }
	switch {
	case c.EnforceAuth && len(c.AuthSchemes) == 0:
		return fail("enforce.auth.enabled is true, but enforce.auth.schemes is not set: add enforce.auth.schemes=digest, ip, sasl or x509")
	case c.EnforceAuth && slices.ContainsFunc(c.AuthSchemes, unknownScheme):
		return fail("enforce.auth.schemes is %s, must list only digest, ip, sasl and x509: Java classes cannot be run here", strings.Join(c.AuthSchemes, ","))
	case c.requiresSASL() && len(c.SASL.Passwords) == 0:
		return fail("sessionRequireClientSASLAuth or enforce.auth.schemes requires SASL, but there are no users: %s", addJAASFile)
	case c.DataDir == "":
		return fail("dataDir is not set: add dataDir=/path/to/a/directory")
	case c.ClientPort == 0 && c.SecureClientPort == 0:
		return fail("neither clientPort nor secureClientPort is set: add clientPort=2181, or --listen with port 0 for a free one")
	case c.SecureClientPort != 0 && c.TLS.KeyStore == "":
		return fail("secureClientPort is set, but no certificate: add ssl.keyStore.location=/path/to/server.pem")
	case (c.PeerTLS.On || c.PeerTLS.Unify) && (c.PeerTLS.KeyStore == "" || c.PeerTLS.TrustStore == ""):
		return fail("TLS between members is enabled, but certificates are missing: add ssl.quorum.keyStore.location=/path/to/this-server.pem and ssl.quorum.trustStore.location=/path/to/ca.pem")
	case c.TLS.KeyStore != "" && c.TLS.ClientAuth != "none" && c.TLS.TrustStore == "":
		return fail("ssl.clientAuth is %s, but no CA for client certificates is set: add ssl.trustStore.location=/path/to/ca.pem, or ssl.clientAuth=none", c.TLS.ClientAuth)
	}
	low, high := c.MinSessionTimeout, c.MaxSessionTimeout
	if low == 0 {
		low = 2 * c.TickTime
	}
	if high == 0 {
		high = 20 * c.TickTime
	}
	if low > high {
		return fail("minSessionTimeout is %d and maxSessionTimeout %d: the first must not be above the second", low.Milliseconds(), high.Milliseconds())
	}
	c.MinSessionTimeout, c.MaxSessionTimeout = low, high
	return nil
}

func unknownScheme(s string) bool { return s != "digest" && s != "ip" && s != "sasl" && s != "x509" }

// warnAboutUnusable adds a warning for each setting that cannot take effect in Apache ZooKeeper either.
func (c *Config) warnAboutUnusable(name string) {
	warn := func(key, text string) {
		c.Warnings = append(c.Warnings, Warning{File: name, Key: key, Text: text})
	}
	hash := cmp.Or(c.DigestHash, crypto.SHA1)
	if digest, ok := strings.CutPrefix(c.SuperDigest, "super:"); ok && len(digest) != base64.StdEncoding.EncodedLen(hash.Size()) {
		warn("DigestAuthenticationProvider.superDigest", fmt.Sprintf("matches no password, because it is not a %v digest: generate it again", hash))
	}
	if c.Given("requireClientAuthScheme") && !c.EnforceAuth {
		warn("requireClientAuthScheme", "has no effect, as in Apache ZooKeeper: to require SASL, set sessionRequireClientSASLAuth=true")
	}
	if c.PortUnification && c.TLS.KeyStore == "" {
		warn("client.portUnification", "has no effect without a certificate: add ssl.keyStore.location=/path/to/server.pem to serve TLS on the client port, too")
		c.PortUnification = false
	}
}

// Given reports whether a key has been set.
func (c *Config) Given(key string) bool {
	_, ok := c.seen[key]
	return ok
}

func (c *Config) set(file string, line int, name, value string) error {
	warn := func(format string, args ...any) {
		c.Warnings = append(c.Warnings, Warning{File: file, Line: line, Key: name, Text: fmt.Sprintf(format, args...)})
	}
	k, ok := findKey(name)
	if !ok {
		warn("is not known and has no effect: check its spelling")
		return nil
	}
	if first, twice := c.seen[k.name]; twice && line > 0 && !k.repeatable {
		warn("was already set on line %d: the last value is used", first)
	}
	if !k.repeatable {
		c.seen[k.name], c.values[k.name] = line, value
	}
	bare := strings.TrimPrefix(name, "zookeeper.")
	if line == 0 {
		delete(c.lines, bare)
	} else if err := c.addLine(k, fileLine{file, property{line, name, value}}); err != nil {
		return err
	}
	if k.refusal != nil {
		c.requests[bare] = request{k.refusal, file, line, name, value}
	}
	if k.isHarmless() && !slices.Contains(c.Ignored, bare) {
		c.Ignored = append(c.Ignored, bare)
	}
	if k.set != nil {
		err := k.set(c, value)
		if err != nil && strings.Contains(value, "#") {
			err = fmt.Errorf("%w; a comment needs a line of its own", err)
		}
		remark, remarked := errors.AsType[adjustedValue](err)
		_, wrong := errors.AsType[malformed](err)
		switch fromApache := line > 0 || file == jvmFlags; {
		case err == nil, fromApache && value == "" && !slices.Contains(requiredValueKeys, k.name):
		case remarked:
			warn("%s", string(remark))
		case fromApache && wrong && slices.Contains(lenientKeys, k.name):
			warn("is %q, %v: using the default", value, err)
		default:
			return &Error{File: file, Line: line, Text: fmt.Sprintf("%s is %q, %v", name, value, err)}
		}
	}
	if strings.HasPrefix(k.name, "superUser") {
		c.sasl.setSuperUser(name, value)
	}
	if k.members {
		return c.setMember(file, line, name, value)
	}
	return nil
}
