package zoocfg

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

var jaasFiles = fstest.MapFS{
	"digest": {Data: []byte(`Server { D required user_a=p username=x; };
		Other { D required user_super=s; Plain optional user_b="${pw}"; }; QuorumServer { Krb5LoginModule required; };`)},
	"kerberos": {Data: []byte(`Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true; };`)},
	"client":   {Data: []byte(`Client { com.sun.security.auth.module.Krb5LoginModule required; };`)},
	"invalid":  {Data: []byte(`Server {`)},
}

// load loads a zoo.cfg with the given lines, and the system properties in flags.
func load(lines, flags string) (Config, error) {
	properties := map[string]string{}
	for flag := range strings.FieldsSeq(flags) {
		name, value, _ := strings.Cut(flag, "=")
		properties[name] = value
	}
	c, err := Parse("zoo.cfg", []byte("dataDir=/d\nclientPort=1\n"+lines))
	if err == nil {
		err = c.LoadSASL("zoo.cfg", properties, jaasFiles.ReadFile)
	}
	if err == nil {
		err = c.Check("zoo.cfg")
	}
	return c, err
}

// describeSASL loads a configuration, and returns its error, or its SASL settings and warnings.
func describeSASL(lines, flags string) string {
	c, err := load(lines, flags)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(c.SASL, c.AuthSchemes, c.Warnings)
}

func TestLoadSASL(t *testing.T) {
	const (
		provider = "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"
		required = "sessionRequireClientSASLAuth=true"
		file     = jaasKey + "="
		disabled = "{map[] [] false} [] "
	)
	for _, tt := range []struct{ lines, flags, want string }{
		{provider, file + "digest", "{map[a:p] [] false} [] []"},
		{file + "digest", file + "kerberos", "{map[a:p] [] false} [] []"},
		{"", file + "=file:${f} f=digest zookeeper.allowSaslFailedClients=true", "{map[a:p] [] true} [] []"},
		{"superUser=a\nsuperUser.1=b", file + "digest zookeeper.superUser.1=x zookeeper.superUser.2=c", "{map[a:p] [a b c] false} [] []"},
		{superPasswordKey + "=t", file + "digest zookeeper.sasl.serverconfig=Other pw=q", "{map[b:q super:t] [] false} [] []"},
		{"enforce.auth.schemes=ip", file + "digest zookeeper." + required, "{map[a:p] [] false} [sasl] []"},
		{"enforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509", file + "digest", "{map[a:p] [] false} [sasl x509] []"},

		{provider, "", disabled + "[zoo.cfg: SASL is off, so"},
		{provider, file + "client", disabled + "[zoo.cfg: SASL is off, because the JAAS file client provides no users: add"},
		{"", file + "client", disabled + "[]"},

		{provider + file, file + "kerberos zookeeper." + required, "error: zoo.cfg: sessionRequireClientSASLAuth or"},
		{provider, file + "missing", "error: zoo.cfg: the JAAS file missing is unreadable"},
		{"", file + "kerberos", "error: zoo.cfg: the JAAS file kerberos uses Kerberos"},
		{provider, file + "kerberos", "error: zoo.cfg: the JAAS file kerberos uses Kerberos"},
		{provider, file + "invalid", "error: zoo.cfg: the JAAS file invalid is invalid: line 1"},
		{provider + "sasl.serverconfig=Other", file + "digest", `error: zoo.cfg: the JAAS file digest has an invalid password for "b"`},
		{required, file + "missing", "error: zoo.cfg: the JAAS file missing"},
		{required, "", "error: zoo.cfg: sessionRequireClientSASLAuth or enforce.auth.schemes requires SASL"},
		{required + "e", file + "digest", `error: zoo.cfg:3: sessionRequireClientSASLAuth is "truee"`},
	} {
		if got := describeSASL(tt.lines, tt.flags); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%q with %q:\n got %s\nwant %s", tt.lines, tt.flags, got, tt.want)
		}
	}
}
