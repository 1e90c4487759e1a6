package zoocfg

import (
	"fmt"
	"strings"
	"testing"
)

func TestAllRefusalsAreReportedTogether(t *testing.T) {
	_, err := load("audit.enable=true\nauthProvider.1=com.example.Provider\nensembleAuthName=a\nensembleAuthName=", "")
	const want = "zoo.cfg:3: audit.enable=true cannot be enforced: the server writes no audit log: remove this key\n" +
		"zoo.cfg:4: authProvider.1=com.example.Provider cannot be enforced: Java classes cannot be run here: " +
		"remove this key, and use the ACL scheme digest, sasl, ip or x509"
	if fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestOnlyGroupsThatFormAMajorityAreAccepted(t *testing.T) {
	const members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer\n"
	for lines, accepted := range map[string]bool{
		"":                                    true,
		"group.1=1:2:3 weight.1=1 weight.4=0": true,
		"group.1=1:2:3 weight.1=2 weight.2=2 weight.3=2": true,
		"group.1=1 group.2=2 group.3=3":                  true,
		"group.1=1:2 group.2=3":                          false,
		"group.1=1:2":                                    false,
		"group.1=1:2:3 weight.3=0":                       false,
		"group.1=1:2:3 weight.1=3":                       false,
	} {
		if _, err := load(members+strings.ReplaceAll(lines, " ", "\n"), ""); (err == nil) != accepted {
			t.Errorf("%s: got %v", lines, err)
		}
	}
}

func TestPrefixedKeyMustNotLiftARestriction(t *testing.T) {
	for line, accepted := range map[string]bool{
		"zookeeper.skipACL=yes":                           false,
		"zookeeper.ssl.clientAuth=none":                   false,
		"zookeeper.ssl.quorum.hostnameVerification=false": false,
		"zookeeper.superUser.1=ann":                       false,
		"zookeeper.superDigest=super:x":                   false,
		"zookeeper.4lw.commands.whitelist=*":              false,
		"zookeeper.maxClientCnxns=0":                      false,
		"zookeeper.maxClientCnxns=5":                      true,
		"audit.enable=true\nzookeeper.audit.enable=false": false,
		"zookeeper.maxCnxns=9\nmaxCnxns=5":                false,
		"zookeeper.maxCnxns=5\nmaxCnxns=5":                true,
		"zookeeper.forceSync=no\nforceSync=yes":           true,
		"zookeeper.ssl.clientAuth=need":                   true,
		"ssl.clientAuth=none":                             true,
	} {
		if _, err := load(line, ""); (err == nil) != accepted {
			t.Errorf("%s: got %v", line, err)
		}
	}
}
