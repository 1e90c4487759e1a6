package zoocfg

import (
	"fmt"
	"strings"
	"testing"
)

func TestJVMFlags(t *testing.T) {
	const (
		digest = "zookeeper.DigestAuthenticationProvider.superDigest=super:x"
		tls    = "secureClientPort=2\nssl.clientAuth=none\n"
		jks    = "zookeeper.ssl.keyStore.location=a.jks zookeeper.ssl.keyStore.type=JKS"
	)
	maxBuffer := func(c Config) any { return c.MaxBuffer }
	keyStore := func(c Config) any { return c.TLS.KeyStore }
	skipACL := func(c Config) any { return c.SkipACL }
	tests := []struct {
		lines, flags string
		field        func(Config) any
		want         string // the field and the warnings, or the error
	}{
		{"", "jute.maxbuffer=0x800000", maxBuffer, "8388608 []"},
		{"", digest, func(c Config) any { return c.SuperDigest }, "super:x [zoo.cfg: DigestAuthenticationProvider.superDigest matches no password"},
		{"", "zookeeper.4lw.commands.whitelist=*", func(c Config) any { return c.Words }, "[*] []"},
		{"", "java.net.preferIPv4Stack=true", func(c Config) any { return c.IPv4Only }, "true []"},
		{"", "readonlymode.enabled=true", func(c Config) any { return c.ReadOnly }, "true []"},
		{"", "znode.container.maxPerMinute=7", func(c Config) any { return c.ContainersPerMinute }, "7 []"},
		{"", "zookeeper.maxWatchMemory=4g", func(c Config) any { return c.MaxWatchMemory }, "4294967296 []"},
		{"", "zookeeper.skipACL=yes", skipACL, "true []"},
		{"", "zookeeper.enforce.auth.enabled=true zookeeper.enforce.auth.schemes=ip", func(c Config) any { return c.EnforceAuth }, "true []"},
		{tls, "zookeeper.ssl.keyStore.location=a.pem", keyStore, "a.pem []"},

		{"skipACL=no", "zookeeper.skipACL=yes", skipACL, "false []"},
		{"jute.maxbuffer=2000", "jute.maxbuffer=2000", maxBuffer, "2000 []"},
		{"jute.maxbuffer=2000", "jute.maxbuffer=3000", maxBuffer, "2000 [JVM flags: jute.maxbuffer is 3000, but zoo.cfg"},
		{"", jks, keyStore, " []"},
		{tls + "ssl.keyStore.location=b.pem", jks, keyStore, "b.pem []"},

		{"", "skipACL=yes", skipACL, "false [JVM flags: skipACL has no effect, as in Apache ZooKeeper: the property is named zookeeper.skipACL]"},
		{"", "zookeeper.tickTime=1", func(c Config) any { return c.TickTime }, "3s [JVM flags: zookeeper.tickTime has no effect"},
		{"", "zookeeper.forceSync=no zookeeper.log.dir=/l", skipACL, "false []"},
		{"", "jute.maxbuffer=8m", maxBuffer, `0 [JVM flags: jute.maxbuffer is "8m", must be`},

		{tls, jks, keyStore, `JVM flags: zookeeper.ssl.keyStore.type is "JKS"`},
		{"ssl.keyStore.location=a.pem", "zookeeper.ssl.crl=true", keyStore, "JVM flags: zookeeper.ssl.crl=true cannot be enforced"},
		{"server.1=a:1:2\nserver.2=b:1:2", "zookeeper.sslQuorum=true", keyStore, "JVM flags: zookeeper.sslQuorum has no effect, so members"},
		{"", "zookeeper.sessionRequireClientSASLAuth=true", skipACL, "zoo.cfg: sessionRequireClientSASLAuth or"},
		{"zookeeper.enforce.auth.enabled=false", "zookeeper.enforce.auth.enabled=true", skipACL, "zoo.cfg:3: zookeeper.enforce.auth.enabled contradicts the JVM flag"},
		{"maxMultiMemory=lots", "", skipACL, `zoo.cfg:3: maxMultiMemory is "lots", must be a size`},
	}
	for _, tt := range tests {
		c, err := load(tt.lines, tt.flags)
		got := fmt.Sprintf("%v %v", tt.field(c), c.Warnings)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%q with %q:\n got %s\nwant %s", tt.lines, tt.flags, got, tt.want)
		}
	}
}
