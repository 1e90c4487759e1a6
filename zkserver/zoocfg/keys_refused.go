package zoocfg

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A refusal describes a restriction that this server cannot enforce. The server does not start if a
// key asks for it.
type refusal struct {
	allows  func(value string) bool // reports whether a value asks for no restriction
	applies func(*Config) bool      // reports whether the restricted feature is in use; nil means always
	reason  string                  // the cause and the remedy
}

const (
	noClass    = "Java classes cannot be run here"
	noPeerSASL = "members authenticate each other only with certificates: set sslQuorum=true, and remove this key"
	noAdminTLS = "the AdminServer of a zoo.cfg has no HTTPS: set admin.enableServer=false, or remove this key and use a TLS proxy"

	noClientRevocation = "revocation is not checked: remove this key, and remove a revoked client's CA from ssl.trustStore.location"
	noPeerRevocation   = "revocation is not checked: remove this key, and remove a revoked member's CA from ssl.quorum.trustStore.location"

	serverPackage   = "org.apache.zookeeper.server."
	providerPackage = serverPackage + "auth."
)

// refusedKeys lists the keys that protect data or restrict access in a way that this server cannot.
var refusedKeys = []key{
	refuse("audit.enable", isOff, nil, "the server writes no audit log: remove this key"),
	refuse("ensembleAuthName", isEmpty, nil, "the scheme ensemble is not supported: remove this key, and that scheme from the clients"),
	refuse("serverCnxnFactory", isOneOf("", serverPackage+"NIOServerCnxnFactory", serverPackage+"NettyServerCnxnFactory"), nil,
		noClass+": remove this key"),
	refuse("fips-mode", isOff, usesSASL, "it forbids DIGEST-MD5, the only SASL mechanism here: set it to false, or turn SASL off"),

	refuse("ssl.authProvider", isOneOf("", "x509"), usesClientTLS,
		noClass+": remove this key to admit every certificate from a trusted CA, and use x509 ACLs"),
	refuse("ssl.context.supplier.class", isEmpty, nil,
		noClass+": remove this key, and set ssl.keyStore.location and ssl.trustStore.location to PEM files"),
	refuse("ssl.clientHostnameVerification", isOff, checksClientHosts,
		"clients' addresses are not compared with their certificates: remove this key to admit every certificate from a trusted CA, and use x509 ACLs"),
	refuse("ssl.crl", isOff, checksClientCertificates, noClientRevocation),
	refuse("ssl.ocsp", isOff, checksClientCertificates, noClientRevocation),
	refuse("ssl.server.trustStore.location", isEmpty, checksClientCertificates,
		"there is one file of CAs for clients: move this value to ssl.trustStore.location"),

	refuse("ssl.quorum.context.supplier.class", isEmpty, usesPeerTLS,
		noClass+": remove this key, and set ssl.quorum.keyStore.location and ssl.quorum.trustStore.location to PEM files"),
	refuse("ssl.quorum.crl", isOff, usesPeerTLS, noPeerRevocation),
	refuse("ssl.quorum.ocsp", isOff, usesPeerTLS, noPeerRevocation),
	refuse("ssl.quorum.ciphersuites", allowsPeerSuites, usesPeerTLS,
		"members use TLS 1.3 with "+strings.Join(peerSuites, " or ")+": add both, or remove this key"),
	refuse("ssl.quorum.server.trustStore.location", isEmpty, usesPeerTLS,
		"there is one file of CAs for members: add these CAs to ssl.quorum.trustStore.location, and remove this key"),
	refuse("ssl.quorum.client.keyStore.location", isEmpty, usesPeerTLS,
		"a member has one certificate: issue ssl.quorum.keyStore.location for both client and server use, and remove this key"),
	refuse("quorum.auth.enableSasl", isOff, hasMembers, noPeerSASL),
	refuse("quorum.auth.learnerRequireSasl", isOff, hasMembers, noPeerSASL),
	refuse("quorum.auth.serverRequireSasl", isOff, hasMembers, noPeerSASL),

	refuse("admin.forceHttps", isOff, usesAdmin, noAdminTLS),
	refuse("admin.needClientAuth", isOff, usesAdmin, noAdminTLS),
	refuse("metricsProvider.httpsPort", isOff, usesPrometheus,
		"metrics are served only without TLS: remove this key, set metricsProvider.httpHost=127.0.0.1, and use a TLS proxy"),
}

// refusedJavaKeys lists the restrictions that the JVM itself takes from system properties.
var refusedJavaKeys = []key{
	refuse("com.sun.net.ssl.checkRevocation", isOff, usesTLS, "revocation is not checked: remove this flag"),
	refuse("jdk.tls.server.protocols", isEmpty, usesClientTLS, "there is no JVM: remove this flag, and set ssl.enabledProtocols"),
	refuse("jdk.tls.server.cipherSuites", isEmpty, usesClientTLS, "there is no JVM: remove this flag, and set ssl.ciphersuites"),
	refuse("java.security.properties", isEmpty, usesTLS,
		"Java's security properties are not read: remove this flag, and limit TLS with ssl.enabledProtocols and ssl.ciphersuites"),
	refuse("java.security.manager", isOneOf("allow", "disallow"), nil, "Java's security policy is not read: remove this flag"),
}

// providerRefusal applies to authProvider.N.
var providerRefusal = &refusal{
	allows: func(class string) bool {
		builtIn := isOneOf("", "SASLAuthenticationProvider", "DigestAuthenticationProvider", "IPAuthenticationProvider", "X509AuthenticationProvider")
		return builtIn(strings.TrimPrefix(class, providerPackage))
	},
	reason: noClass + ": remove this key, and use the ACL scheme digest, sasl, ip or x509",
}

func refuse(name string, allows func(string) bool, applies func(*Config) bool, reason string) key {
	return key{name: name, refusal: &refusal{allows, applies, reason}}
}

func isOneOf(values ...string) func(string) bool {
	return func(v string) bool {
		return slices.ContainsFunc(values, func(s string) bool { return strings.EqualFold(s, v) })
	}
}

var (
	isEmpty = isOneOf("")
	isOff   = isOneOf("", "false", "no", "off", "0", "-1")
)

// peerSuites lists the cipher suites that two members can negotiate. The choice depends on their processors.
var peerSuites = []string{"TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"}

func allowsPeerSuites(v string) bool {
	return v == "" || !slices.ContainsFunc(peerSuites, func(suite string) bool { return !slices.Contains(splitList(v), suite) })
}

func usesSASL(c *Config) bool       { return len(c.SASL.Passwords) > 0 }
func usesClientTLS(c *Config) bool  { return c.TLS.KeyStore != "" }
func usesPeerTLS(c *Config) bool    { return c.PeerTLS.On || c.PeerTLS.Unify }
func usesTLS(c *Config) bool        { return usesClientTLS(c) || usesPeerTLS(c) }
func usesAdmin(c *Config) bool      { return c.Admin.Enabled }
func usesPrometheus(c *Config) bool { return c.Metrics.Prometheus }
func hasMembers(c *Config) bool     { return len(c.Servers) > 1 || len(c.Servers) == 1 && !c.Standalone }

func checksClientCertificates(c *Config) bool { return usesClientTLS(c) && c.TLS.ClientAuth != "none" }

func checksClientHosts(c *Config) bool {
	return checksClientCertificates(c) && !strings.EqualFold(c.values["ssl.hostnameVerification"], "false")
}

// A request is the last value of a key that has a [refusal].
type request struct {
	*refusal
	file        string
	line        int
	name, value string
}

// checkRefusals returns an error for each restriction that the server would drop, joined with [errors.Join].
func (c *Config) checkRefusals(name string) error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(c.requests)) {
		r := c.requests[key]
		if !r.allows(r.value) && (r.applies == nil || r.applies(c)) {
			errs = append(errs, &Error{File: r.file, Line: r.line, Text: fmt.Sprintf("%s=%s cannot be enforced: %s", r.name, r.value, r.reason)})
		}
	}
	if hasMembers(c) && !c.groupsFormMajority() {
		errs = append(errs, &Error{File: name, Text: "the group.N and weight.N lines cannot be enforced: a write needs a majority of the voters, " +
			"wherever they are: remove those lines, and add :observer to the server.N line of a member that must not vote"})
	}
	return errors.Join(errs...)
}

// groupsFormMajority reports whether the groups and weights have the same quorums as a simple majority of the
// voters. That needs equal weights, and either one group, or one group per voter.
func (c *Config) groupsFormMajority() bool {
	var groups [][]string
	for key, value := range c.groups {
		if strings.HasPrefix(key, "group.") {
			groups = append(groups, strings.Split(strings.ReplaceAll(value, " ", ""), ":"))
		}
	}
	grouped := slices.Concat(groups...)
	weights, voters := map[string]bool{}, 0
	for _, s := range c.Servers {
		if s.Observer {
			continue
		}
		id := strconv.Itoa(s.ID)
		weight, ok := c.groups["weight."+id]
		if !ok {
			weight = "1"
		}
		if weight == "0" || len(groups) > 0 && !slices.Contains(grouped, id) {
			return false
		}
		weights[weight] = true
		voters++
	}
	return len(weights) <= 1 && (len(groups) <= 1 || len(groups) == voters && len(grouped) == voters)
}
