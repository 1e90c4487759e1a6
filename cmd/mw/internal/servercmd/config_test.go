package servercmd

import (
	"crypto"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// configure returns the configuration that "mw server" builds from args.
func configure(t *testing.T, args ...string) (cfg zkserver.Config, err error) {
	t.Helper()
	runAsServer(t, args, func(c *cli.Context) { cfg, err = Config(c) })
	return cfg, err
}

// runAsServer calls action with the flags of "mw server".
func runAsServer(t *testing.T, args []string, action func(*cli.Context)) {
	t.Helper()
	if os.Getenv("MW_ACCESS") == "" {
		t.Setenv("MW_ACCESS", "none") // ignore the developer's own access file
	}
	app := cmdline.NewApp(cmdline.Program{}, ServerCommand())
	for _, c := range app.Commands {
		if c.Name == "server" {
			c.Action = func(c *cli.Context) error {
				action(c)
				return nil
			}
		}
	}
	if e := app.Run(append([]string{"mw", "server"}, args...)); e != nil {
		t.Fatal(e)
	}
}

func TestDefaultConfig(t *testing.T) {
	dir := t.TempDir()
	got, err := configure(t, "--data", dir)
	if err != nil {
		t.Fatal(err)
	}
	want := zkserver.Config{
		Listen: "127.0.0.1:2181", Dir: dir, Tick: 500 * time.Millisecond, MinSessionTimeout: time.Second, MaxSessionTimeout: time.Minute,
		Words: []string{"srvr"}, SlowSync: time.Second, Control: true, OwnProcess: true,
		Operators: zkserver.Operators{AdminPath: "/commands", ProcessMetrics: true, Idle: 30 * time.Second, AdminMayFail: true, MetricsMayFail: true},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreTypes(zerolog.Logger{}), cmpopts.IgnoreUnexported(zkserver.Config{})); diff != "" {
		t.Error(diff)
	}
}

func TestConfigFromZooCfg(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + dir + `
clientPort=2182
clientPortAddress=127.0.0.1
maxClientCnxns=0
maxCnxns=7
snapCount=1000
preAllocSize=64
jute.maxbuffer=2000000
secureClientPort=2281
ssl.keyStore.location=/etc/server.pem
ssl.trustStore.location=/etc/ca.pem
ssl.enabledProtocols=TLSv1.2
ssl.ciphersuites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_AES_128_GCM_SHA256
X509AuthenticationProvider.superUser=CN=admin
superDigest : super:x
enforceQuota=true
znode.container.checkIntervalMs=500
metricsProvider.className=PrometheusMetricsProvider
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := configure(t, "--config", file, "--set", "tickTime=1000", "--words", "ruok,stat")
	if err != nil {
		t.Fatal(err)
	}
	want := zkserver.Config{
		Listen: "127.0.0.1:2182", Dir: filepath.Join(dir, "mw"), File: strings.Replace(text, " : super:x", "=*****", 1), Tick: time.Second, MinSessionTimeout: 2 * time.Second, MaxSessionTimeout: 20 * time.Second,
		MaxConns: 7, MaxConnsPerAddr: 1<<31 - 1, MaxFrame: 2_000_000, SnapshotEntries: 1000, SegmentBytes: 5 << 20,
		Words: []string{"ruok", "stat"}, SlowSync: time.Second, Control: true, OwnProcess: true, NoTTL: true, EnforceQuotas: true,
		Shared: true, SuperDigest: "super:x", SuperX509: "CN=admin", X509: true, SweepInterval: 500 * time.Millisecond,
		TLS: zkserver.TLS{
			Listen: ":2281", Cert: "/etc/server.pem", Key: "/etc/server.pem", CA: "/etc/ca.pem", ClientAuth: tls.RequireAndVerifyClientCert,
			MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_AES_128_GCM_SHA256},
		},
		Operators: zkserver.Operators{Admin: "127.0.0.1:8080", AdminPath: "/commands", Metrics: "127.0.0.1:7000", ProcessMetrics: true, Idle: 30 * time.Second, AdminMayFail: true, MetricsMayFail: true},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreTypes(zerolog.Logger{}), cmpopts.IgnoreUnexported(zkserver.Config{})); diff != "" {
		t.Error(diff)
	}
}

func TestLinearizableReadsPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "zoo.cfg")
	text := "clientPort=2182\nclientPortAddress=127.0.0.1\ndataDir=" + filepath.Dir(file) + "\nlinearizableReads=true\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	data := "--data=" + t.TempDir()
	for _, tt := range []struct {
		variable string
		args     []string
		want     bool
	}{
		{"", []string{data}, false},
		{"", []string{data, "--linearizable-reads"}, true},
		{"true", []string{data}, true},
		{"true", []string{data, "--linearizable-reads=false"}, false},
		{"", []string{"--config", file}, true},
		{"false", []string{"--config", file}, false},
		{"", []string{data, "--set", "linearizableReads=yes"}, true},
	} {
		if tt.variable != "" {
			t.Setenv("MW_SERVER_LINEARIZABLE_READS", tt.variable)
		} else {
			os.Unsetenv("MW_SERVER_LINEARIZABLE_READS")
		}
		got, err := configure(t, tt.args...)
		if err != nil || got.LinearizableReads != tt.want {
			t.Errorf("%q, variable %q: %v, %v, want %v", tt.args, tt.variable, got.LinearizableReads, err, tt.want)
		}
	}
}

func TestTLSByFlags(t *testing.T) {
	data := "--data=" + t.TempDir()
	got, err := configure(t, data, "--tls-listen", ":2281", "--tls-cert", "s.pem", "--tls-key", "k.pem", "--tls-ca", "ca.pem")
	if err != nil {
		t.Fatal(err)
	}
	want := zkserver.TLS{Listen: ":2281", Only: true, Cert: "s.pem", Key: "k.pem", CA: "ca.pem", ClientAuth: tls.RequireAndVerifyClientCert}
	if diff := cmp.Diff(want, got.TLS); diff != "" || !got.X509 {
		t.Error(diff)
	}
	if got, err = configure(t, data, "--tls-listen", "127.0.0.1:0", "--tls-cert", "s.pem", "--listen", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	if got.TLS.Only || got.TLS.Key != "s.pem" || got.TLS.ClientAuth != tls.NoClientCert || got.Listen != "127.0.0.1:0" {
		t.Errorf("%+v", got)
	}
	tests := []struct {
		want string
		args []string
	}{
		{"does not require client certificates", []string{"--tls-listen", ":2281", "--tls-cert", "s.pem"}},
		{"--tls-listen needs --tls-cert", []string{"--tls-listen", ":2281"}},
		{"require --tls-listen", []string{"--tls-cert", "s.pem"}},
		{"s.jks is not a PEM file", []string{"--tls-listen", ":2281", "--tls-cert", "s.jks"}},
		{`"NULL" is unknown`, []string{"--tls-listen", "127.0.0.1:0", "--tls-cert", "s.pem", "--set", "ssl.ciphersuites=NULL"}},
	}
	for _, tt := range tests {
		if _, err := configure(t, append(tt.args, data)...); err == nil || !strings.Contains(err.Error(), tt.want) || cmdline.ExitCode(err) != cmdline.ExitUsage {
			t.Errorf("%q: %v, want %q", tt.args, err, tt.want)
		}
	}
}

func TestSetConfiguresPortAndDataDir(t *testing.T) {
	dir, own := t.TempDir(), t.TempDir()
	t.Setenv("MW_DATA", own)
	tests := []struct {
		name        string
		args        []string
		listen, dir string
	}{
		{"nothing", nil, "127.0.0.1:2181", filepath.Join(own, "server")},
		{"port", []string{"--set", "clientPort=2300"}, "127.0.0.1:2300", filepath.Join(own, "server")},
		{"--listen overrides the port", []string{"--set", "clientPort=2300", "--listen", "127.0.0.1:2400"}, "127.0.0.1:2400", filepath.Join(own, "server")},
		{"data", []string{"--set", "dataDir=" + dir}, "127.0.0.1:2181", filepath.Join(dir, "mw")},
		{"--data overrides dataDir", []string{"--set", "dataDir=" + dir, "--data", own}, "127.0.0.1:2181", own},
		{"port beside TLS", []string{"--set", "clientPort=2300", "--tls-listen", "127.0.0.1:2281", "--tls-cert", "s.pem"}, "127.0.0.1:2300", filepath.Join(own, "server")},
	}
	for _, tt := range tests {
		got, err := configure(t, tt.args...)
		if err != nil || got.Listen != tt.listen || got.Dir != tt.dir || got.TLS.Only {
			t.Errorf("%s: listens on %s, data in %s, %v; want %s and %s", tt.name, got.Listen, got.Dir, err, tt.listen, tt.dir)
		}
	}
	if _, err := configure(t, "--set", "dataLogDir="+dir); err == nil || !strings.Contains(err.Error(), "--set: dataDir is not set") {
		t.Errorf("a dataLogDir without a dataDir: %v", err)
	}
}

func TestSetErrorsNameTheFlag(t *testing.T) {
	data := "--data=" + t.TempDir()
	tests := []struct {
		want string
		args []string
	}{
		{"--set: admin.serverAddress is reachable", []string{"--set", "admin.enableServer=true", "--set", "admin.serverAddress=0.0.0.0"}},
		{"--set: clientPort 2181 on 0.0.0.0 is reachable", []string{"--set", "clientPortAddress=0.0.0.0"}},
		{"--set: ssl.ciphersuites: ", []string{"--tls-listen", "127.0.0.1:0", "--tls-cert", "s.pem", "--set", "ssl.ciphersuites=NULL"}},
		{"--set: secureClientPort is set, but no certificate", []string{"--set", "secureClientPort=2281"}},
	}
	for _, tt := range tests {
		if _, err := configure(t, append(tt.args, data)...); err == nil || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%q: %v, want %q", tt.args, err, tt.want)
		}
	}
}

func TestObserverConfig(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + dir + "\nclientPort=2181\nclientPortAddress=127.0.0.1\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4:observer;2182\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"--config", file, "--id", "1"},
		{"--data", dir, "--id", "1", "--member", "1=127.0.0.1:1", "--member", "2=127.0.0.1:3:4:observer"},
	} {
		cfg, err := configure(t, args...)
		if err != nil {
			t.Fatal(err)
		}
		if m := cfg.Ensemble.Members; len(m) != 2 || m[0].Observer || !m[1].Observer {
			t.Errorf("%q: %+v", args, m)
		}
	}
}

func TestZooCfgListenAddresses(t *testing.T) {
	tests := []struct {
		name, text             string
		args                   []string
		listen, admin, metrics string
	}{
		{"no addresses", "clientPort=2181", nil, ":2181", "127.0.0.1:8080", ":7000"},
		{"AdminServer enabled", "clientPort=2181\nadmin.enableServer=true", nil, ":2181", ":8080", ":7000"},
		{"AdminServer's port", "clientPort=2181\nadmin.serverPort=8081", nil, ":2181", ":8081", ":7000"},
		{"AdminServer's address", "clientPort=2181\nadmin.serverAddress=10.0.0.5", nil, ":2181", "10.0.0.5:8080", ":7000"},
		{"AdminServer by --set", "clientPort=2181", []string{"--set", "zookeeper.admin.enableServer=true"}, ":2181", ":8080", ":7000"},
		{"AdminServer only tuned", "clientPort=2181\nadmin.idleTimeout=1000\nadmin.commandURL=/c", nil, ":2181", "127.0.0.1:8080", ":7000"},
		{"AdminServer with local clients", "clientPort=2181\nclientPortAddress=127.0.0.1\nadmin.serverPort=8081", nil, "127.0.0.1:2181", "127.0.0.1:8081", "127.0.0.1:7000"},
		{"--insecure", "clientPort=2181", []string{"--insecure"}, ":2181", "127.0.0.1:8080", ":7000"},
		{"one address", "clientPort=2181\nclientPortAddress=10.0.0.5", nil, "10.0.0.5:2181", "127.0.0.1:8080", ":7000"},
		{"this machine", "clientPort=2181\nclientPortAddress=127.0.0.1", nil, "127.0.0.1:2181", "127.0.0.1:8080", "127.0.0.1:7000"},
		{"operators elsewhere", "clientPort=2181\nclientPortAddress=localhost\nadmin.serverAddress=0.0.0.0\nmetricsProvider.httpHost=10.0.0.5", nil, "localhost:2181", "0.0.0.0:8080", "10.0.0.5:7000"},
		{"a flag", "clientPort=2181", []string{"--listen", "127.0.0.1:2182"}, "127.0.0.1:2182", "127.0.0.1:8080", "127.0.0.1:7000"},
		{"an open flag", "clientPort=2181\nclientPortAddress=127.0.0.1", []string{"--listen", ":2182"}, ":2182", "127.0.0.1:8080", ":7000"},
		{"certificates", "secureClientPort=2281\nssl.keyStore.location=s.pem\nssl.trustStore.location=ca.pem", nil, "", "127.0.0.1:8080", "127.0.0.1:7000"},
		{"TLS without them", "secureClientPort=2281\nssl.keyStore.location=s.pem\nssl.clientAuth=none", nil, "", "127.0.0.1:8080", ":7000"},
		{"members", "clientPort=2181\nserver.1=zk1:2888:3888\nserver.2=zk2:2888:3888\nserver.3=zk3:2888:3888", []string{"--id", "1"}, ":2181", "127.0.0.1:8080", ":7000"},
	}
	for _, tt := range tests {
		dir := t.TempDir()
		file := filepath.Join(dir, "zoo.cfg")
		text := "dataDir=" + dir + "\nmetricsProvider.className=PrometheusMetricsProvider\n" + tt.text + "\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := configure(t, append([]string{"--config", file}, tt.args...)...)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if o := cfg.Operators; cfg.Listen != tt.listen || o.Admin != tt.admin || o.Metrics != tt.metrics {
			t.Errorf("%s: clients at %q, AdminServer %q, metrics %q; want %q, %q, %q", tt.name, cfg.Listen, o.Admin, o.Metrics, tt.listen, tt.admin, tt.metrics)
		}
	}
}

// An empty MW_SERVER_DATA or --data "$UNSET" must not override the dataDir key. Otherwise the
// server would start in another directory, without its data.
func TestEmptyDataFlagKeepsDataDir(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	if err := os.WriteFile(file, []byte("dataDir="+dir+"\nclientPort=2181\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MW_SERVER_DATA", "")
	for _, args := range [][]string{{"--config", file}, {"--config", file, "--data", ""}} {
		cfg, err := configure(t, args...)
		if want := filepath.Join(dir, DataFolder); err != nil || cfg.Dir != want {
			t.Errorf("%q: data in %q, %v, want %q", args, cfg.Dir, err, want)
		}
	}
}

func TestDigestAlgorithmNames(t *testing.T) {
	for name, want := range map[string]crypto.Hash{
		"SHA-256": crypto.SHA256, "sha3-256": crypto.SHA3_256, "SHA1": crypto.SHA1, "SHA-512/256": crypto.SHA512_256,
	} {
		cfg, err := configure(t, "--data", t.TempDir(), "--set", "DigestAuthenticationProvider.digestAlg="+name)
		if err != nil || cfg.DigestHash != want {
			t.Errorf("%s: hash %v, %v", name, cfg.DigestHash, err)
		}
	}
}
