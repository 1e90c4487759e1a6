package zoocfg

import (
	"crypto"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// maxBuffer is the upper limit for jute.maxbuffer, because each request is written to the log as a
// single record.
const maxBuffer = 64 << 20

// extensionKeys lists the keys that only this server supports. Apache ZooKeeper ignores them.
var extensionKeys = []key{
	{name: "linearizableReads", set: boolean(func(c *Config) *bool { return &c.Linearizable })},
	{name: "maxWatchMemory", set: memory(func(c *Config) *int64 { return &c.MaxWatchMemory })},
	{name: "maxCnxnWatchMemory", set: memory(func(c *Config) *int64 { return &c.MaxConnWatchMemory })},
	{name: "maxMultiMemory", set: memory(func(c *Config) *int64 { return &c.MaxMultiMemory })},
	{name: "maxOutputMemory", set: memory(func(c *Config) *int64 { return &c.MaxOutputMemory })},
}

// supportedKeys lists the keys that have the same effect as in Apache ZooKeeper, in the order of
// the Administrator's Guide.
var supportedKeys = []key{
	{name: "clientPort", set: number(func(c *Config) *int { return &c.ClientPort }, 0, 65535, "a port")},
	{name: "secureClientPort", set: number(func(c *Config) *int { return &c.SecureClientPort }, 0, 65535, "a port")},
	{name: "dataDir", set: directory(func(c *Config) *string { return &c.DataDir })},
	{name: "dataLogDir", set: directory(func(c *Config) *string { return &c.DataLogDir })},
	{name: "datadir.autocreate", set: negated(func(c *Config) *bool { return &c.NoCreate })},
	{name: "db.autocreate", set: negated(func(c *Config) *bool { return &c.NoEmptyDatabase })},
	{name: "tickTime", set: millis(func(c *Config) *time.Duration { return &c.TickTime }, 1)},
	{name: "preAllocSize", set: scaled(func(c *Config) *int64 { return &c.PreAllocBytes }, 1<<10, 1, 1<<21, "a number of KiB")},
	{name: "snapCount", set: number(func(c *Config) *int64 { return &c.SnapCount }, 2, 1<<40, "a number")},
	{name: "snapSizeLimitInKb", set: func(c *Config, v string) error {
		if strings.HasPrefix(v, "-") || v == "0" {
			c.SnapBytes = 0
			return nil
		}
		return scaled(func(c *Config) *int64 { return &c.SnapBytes }, 1<<10, 1, 1<<40, "a number of KiB")(c, v)
	}},
	{name: "maxCnxns", set: limit(func(c *Config) *int { return &c.MaxConns })},
	{name: "maxClientCnxns", set: limit(func(c *Config) *int { return &c.MaxClientConns })},
	{name: "clientPortAddress", set: host(func(c *Config) *string { return &c.ClientAddress })},
	{name: "secureClientPortAddress", set: host(func(c *Config) *string { return &c.SecureClientAddress })},
	{name: "java.net.preferIPv4Stack", set: boolean(func(c *Config) *bool { return &c.IPv4Only })},
	{name: "minSessionTimeout", set: sessionTimeout(func(c *Config) *time.Duration { return &c.MinSessionTimeout })},
	{name: "maxSessionTimeout", set: sessionTimeout(func(c *Config) *time.Duration { return &c.MaxSessionTimeout })},
	{name: "fsync.warningthresholdms", set: millis(func(c *Config) *time.Duration { return &c.FsyncWarning }, 0)},
	{name: "extendedTypesEnabled", set: boolean(func(c *Config) *bool { return &c.TTLNodes })},
	{name: "znode.container.checkIntervalMs", set: millis(func(c *Config) *time.Duration { return &c.ContainerCheck }, 1)},
	{name: "znode.container.maxPerMinute", set: number(func(c *Config) *int { return &c.ContainersPerMinute }, 1, 1<<30, "a number")},
	{name: "znode.container.maxNeverUsedIntervalMs", set: millis(func(c *Config) *time.Duration { return &c.NeverUsedContainer }, 0)},

	{name: "initLimit", set: number(func(c *Config) *int { return &c.InitLimit }, 1, 1<<30, "a number of ticks")},
	{name: "syncLimit", set: number(func(c *Config) *int { return &c.SyncLimit }, 1, 1<<30, "a number of ticks")},
	{name: "electionAlg", set: func(_ *Config, v string) error {
		if v != "3" {
			return errors.New("must be 3, the only algorithm since ZooKeeper 3.6: remove the line")
		}
		return nil
	}},
	{name: "peerType", set: oneOf(func(c *Config) *string { return &c.PeerType }, "participant", "observer")},
	{name: "standaloneEnabled", set: boolean(func(c *Config) *bool { return &c.Standalone })},
	{name: "quorumListenOnAllIPs", set: boolean(func(c *Config) *bool { return &c.ListenOnAll })},
	{name: "readonlymode.enabled", set: boolean(func(c *Config) *bool { return &c.ReadOnly })},
	{name: "sslQuorum", set: boolean(func(c *Config) *bool { return &c.PeerTLS.On })},
	{name: "portUnification", set: boolean(func(c *Config) *bool { return &c.PeerTLS.Unify })},
	{name: "ssl.quorum.keyStore.location", set: text(func(c *Config) *string { return &c.PeerTLS.KeyStore })},
	{name: "ssl.quorum.keyStore.type", set: storeType},
	{name: "ssl.quorum.trustStore.location", set: text(func(c *Config) *string { return &c.PeerTLS.TrustStore })},
	{name: "ssl.quorum.trustStore.type", set: storeType},
	{name: "ssl.quorum.hostnameVerification", set: negated(func(c *Config) *bool { return &c.PeerTLS.AnyName })},
	{name: "dynamicConfigFile", set: text(func(c *Config) *string { return &c.DynamicFile })},
	{name: "enforceQuota", set: boolean(func(c *Config) *bool { return &c.EnforceQuota })},
	{name: "reconfigEnabled", set: boolean(func(c *Config) *bool { return &c.Reconfig })},
	{name: "4lw.commands.whitelist", set: list(func(c *Config) *[]string { return &c.Words })},

	{name: "DigestAuthenticationProvider.superDigest", aliases: []string{"superDigest"}, set: setSuperDigest},
	{name: "DigestAuthenticationProvider.enabled", set: negated(func(c *Config) *bool { return &c.NoDigest })},
	{name: "DigestAuthenticationProvider.digestAlg", set: setDigestHash},
	{name: "X509AuthenticationProvider.superUser", set: text(func(c *Config) *string { return &c.X509SuperUser })},
	{name: "enforce.auth.enabled", set: boolean(func(c *Config) *bool { return &c.EnforceAuth })},
	{name: "enforce.auth.schemes", set: list(func(c *Config) *[]string { return &c.AuthSchemes })},
	{name: "ssl.keyStore.location", set: text(func(c *Config) *string { return &c.TLS.KeyStore })},
	{name: "ssl.keyStore.type", set: storeType},
	{name: "ssl.trustStore.location", set: text(func(c *Config) *string { return &c.TLS.TrustStore })},
	{name: "ssl.trustStore.type", set: storeType},
	{name: "ssl.clientAuth", set: oneOf(func(c *Config) *string { return &c.TLS.ClientAuth }, "none", "want", "need")},
	{name: "ssl.protocol", set: func(c *Config, v string) error {
		if len(c.TLS.Protocols) > 0 && c.Given("ssl.enabledProtocols") {
			return nil
		}
		return protocols(c, v)
	}},
	{name: "ssl.enabledProtocols", set: protocols},
	{name: "ssl.ciphersuites", set: list(func(c *Config) *[]string { return &c.TLS.CipherSuites })},
	{name: "client.portUnification", set: boolean(func(c *Config) *bool { return &c.PortUnification })},

	{name: "jute.maxbuffer", set: setMaxBuffer},
	{name: "skipACL", set: func(c *Config, v string) error {
		c.SkipACL = v == "yes"
		if on, _ := parseBool(v); on && !c.SkipACL {
			return adjustedValue("is " + v + ", but ACLs are still checked: only the value yes disables them")
		}
		return nil
	}},

	{name: "admin.enableServer", set: boolean(func(c *Config) *bool { return &c.Admin.Enabled })},
	{name: "admin.serverAddress", set: host(func(c *Config) *string { return &c.Admin.Address })},
	{name: "admin.serverPort", set: number(func(c *Config) *int { return &c.Admin.Port }, 0, 65535, "a port")},
	{name: "admin.idleTimeout", set: millis(func(c *Config) *time.Duration { return &c.Admin.Idle }, 1)},
	{name: "admin.commandURL", set: func(c *Config, v string) error {
		if !strings.HasPrefix(v, "/") || strings.ContainsAny(v, " {}?#") || strings.Contains(v, "//") ||
			strings.Contains(v+"/", "/./") || strings.Contains(v+"/", "/../") {
			return errors.New("must be a path like /commands")
		}
		c.Admin.URL = strings.TrimSuffix(v, "/")
		return nil
	}},
	{name: "metricsProvider.className", set: func(c *Config, v string) error {
		class := v[strings.LastIndexByte(v, '.')+1:]
		switch class {
		case "PrometheusMetricsProvider":
			c.Metrics.Prometheus = true
		case "DefaultMetricsProvider", "NullMetricsProvider":
			c.Metrics.Prometheus = false
		default:
			return errors.New("must be org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider or org.apache.zookeeper.metrics.impl.DefaultMetricsProvider: Java classes cannot be run here")
		}
		return nil
	}},
	{name: "metricsProvider.httpHost", set: host(func(c *Config) *string { return &c.Metrics.Address })},
	{name: "metricsProvider.httpPort", set: number(func(c *Config) *int { return &c.Metrics.Port }, 0, 65535, "a port")},
	{name: "metricsProvider.exportJvmInfo", set: boolean(func(c *Config) *bool { return &c.Metrics.Process })},
}

// negated returns a setter for a field that is true if its key is false. It rejects values such as "yes", because
// Java takes them for false.
func negated(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, v string) error {
		on, err := parseBool(v)
		if on && !strings.EqualFold(v, "true") {
			return malformed("must be true or false")
		}
		if err == nil {
			*field(c) = !on
		}
		return err
	}
}

func directory(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, v string) error {
		if v == "" {
			return errors.New("must be a directory")
		}
		*field(c) = filepath.Clean(v)
		return nil
	}
}

// sessionTimeout returns a setter for a session timeout. As in Apache ZooKeeper, -1 selects the
// default.
func sessionTimeout(field func(*Config) *time.Duration) func(*Config, string) error {
	return func(c *Config, v string) error {
		if v == "-1" {
			*field(c) = 0
			return nil
		}
		return millis(field, 1)(c, v)
	}
}

// setMaxBuffer accepts the number formats of Java's Integer.getInteger, including hexadecimal. It
// clamps a value above maxBuffer and returns an adjustedValue warning.
func setMaxBuffer(c *Config, v string) error {
	n, err := decodeInt(v)
	expected := fmt.Sprintf("must be a number of bytes from %d to %d", 1<<10, maxBuffer)
	if err != nil {
		return malformed(expected)
	}
	if n < 1<<10 {
		return errors.New(expected) // Apache ZooKeeper applies this limit, so the default is no substitute.
	}
	c.MaxBuffer = int(min(n, maxBuffer))
	if n > maxBuffer {
		return adjustedValue(fmt.Sprintf("is %s, which is above the maximum: using %d bytes", v, maxBuffer))
	}
	return nil
}

// decodeInt parses a 32-bit integer like java.lang.Integer.decode.
func decodeInt(v string) (int64, error) {
	digits := strings.TrimPrefix(v, "+")
	for _, prefix := range []string{"0x", "0X", "#"} {
		if hex, ok := strings.CutPrefix(digits, prefix); ok {
			return strconv.ParseInt(hex, 16, 32)
		}
	}
	if octal, ok := strings.CutPrefix(digits, "0"); ok && octal != "" {
		return strconv.ParseInt(octal, 8, 32)
	}
	return strconv.ParseInt(digits, 10, 32)
}

// setDigestHash accepts the names of java.security.MessageDigest, which ignore case.
func setDigestHash(c *Config, v string) error {
	name := strings.ToUpper(v)
	if name == "SHA" || name == "" {
		name = "SHA1"
	}
	for _, hash := range []crypto.Hash{
		crypto.MD5, crypto.SHA1, crypto.SHA224, crypto.SHA256, crypto.SHA384, crypto.SHA512, crypto.SHA512_224, crypto.SHA512_256,
		crypto.SHA3_224, crypto.SHA3_256, crypto.SHA3_384, crypto.SHA3_512,
	} {
		if name == hash.String() || name == strings.Replace(hash.String(), "SHA-", "SHA", 1) {
			c.DigestHash = hash
			return nil
		}
	}
	return errors.New("must be MD5, SHA1, or a SHA-2 or SHA-3 algorithm such as SHA-256 or SHA3-256")
}

func setSuperDigest(c *Config, v string) error {
	if user, hash, _ := strings.Cut(v, ":"); v != "" && (user != "super" || hash == "") {
		return errors.New(`must be "super:" and the Base64 of the SHA-1 of "super:PASSWORD"`)
	}
	c.SuperDigest = v
	return nil
}

// convertHint explains how to convert a Java key store to PEM.
const convertHint = "convert it: keytool -importkeystore -srckeystore FILE -destkeystore store.p12 -deststoretype PKCS12, then openssl pkcs12 -in store.p12 -nodes -out store.pem; set the location to that file, and the type to PEM"

func storeType(_ *Config, v string) error {
	switch strings.ToUpper(v) {
	case "", "PEM":
		return nil
	case "JKS", "PKCS12", "BCFKS":
		return fmt.Errorf("and only PEM files can be read: %s", convertHint)
	}
	return errors.New("must be PEM")
}

// Store validates the file name of a key store or trust store. It returns an error if the extension
// indicates a format other than PEM.
func Store(file string) error {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".jks", ".p12", ".pfx", ".bcfks":
		return fmt.Errorf("%s is not a PEM file, and only PEM is supported: %s", file, strings.ReplaceAll(convertHint, "FILE", file))
	}
	return nil
}

// protocols sets the listed versions that this server supports.
func protocols(c *Config, v string) error {
	var names []string
	for name := range strings.SplitSeq(v, ",") {
		name = strings.TrimSpace(name)
		switch name {
		case "TLS": // Java's name for its default versions
			names = append(names, "TLSv1.2", "TLSv1.3")
		case "TLSv1.2", "TLSv1.3":
			names = append(names, name)
		case "TLSv1", "TLSv1.1": // Current JVMs disable these versions too.
		default:
			return errors.New("must be TLSv1.2, TLSv1.3 or both, separated by a comma")
		}
	}
	if len(names) == 0 {
		return errors.New("but TLS 1.0 and 1.1 are broken: use TLSv1.2, TLSv1.3 or both, separated by a comma")
	}
	c.TLS.Protocols = names
	return nil
}
