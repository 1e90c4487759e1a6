package servercmd

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

const (
	minSegment     = 5 << 20 // the minimum size of a log segment
	segmentReserve = 1 << 20 // the space that a segment needs in addition to the largest request
)

// Config builds the server's configuration from the flags, the zoo.cfg and the access file.
func Config(c *cli.Context) (zkserver.Config, error) {
	_, cfg, err := settingsAndConfig(c)
	return cfg, err
}

// settingsAndConfig is like [Config], and also returns the settings.
func settingsAndConfig(c *cli.Context) (*settings, zkserver.Config, error) {
	s, cfg, err := loadSettings(c)
	if err != nil {
		return s, cfg, err
	}
	if s.ownData(c) {
		cfg.Dir, err = cmdline.DataDir(c, "server")
		if err == nil {
			err = s.checkOverriddenData(c, cfg.Dir)
		}
		s.warnIfImportIsOutdated(cfg.Dir)
	} else {
		cfg.Dir, err = s.zooData()
	}
	s.report(c)
	s.printExposures()
	if err == nil {
		s.printAccessSummary(&cfg)
	}
	return s, cfg, err
}

// loadSettings is like [settings.load]. If the configuration has several errors, it prints all but the last.
func loadSettings(c *cli.Context) (*settings, zkserver.Config, error) {
	s := new(settings)
	cfg, err := s.load(c)
	if err == nil {
		return s, cfg, nil
	}
	s.warn() // Print the warnings before the error: they may reveal that a missing key is only misspelled.
	if joined, ok := errors.Unwrap(err).(interface{ Unwrap() []error }); ok {
		all := joined.Unwrap()
		for _, one := range all[:len(all)-1] {
			console.Notef("%s", cmdline.ErrorText(one))
		}
		err = configError(all[len(all)-1])
	}
	return s, cfg, err
}

// report prints where the settings come from, and the likely mistakes in them.
func (s *settings) report(c *cli.Context) {
	for _, notice := range s.jvmNotices() {
		console.Notef("%s", notice)
	}
	if len(s.Ignored) > 0 {
		console.Notef("these settings have no effect here, and no safety depends on them: %s", strings.Join(s.Ignored, ", "))
	}
	if s.SkipACL {
		console.Notef("skipACL is yes, so every client can read and change every znode")
	}
	s.warnUnknownWords(c)
	s.warn()
}

// load reads the settings, and builds the configuration except for the data directory. It writes no
// files, and leaves the warnings to the caller.
func (s *settings) load(c *cli.Context) (cfg zkserver.Config, err error) {
	if err := s.merge(c); err != nil {
		return cfg, err
	}
	cfg = s.baseConfig()
	// Access files replace the check of the account, and a zoo.cfg keeps ZooKeeper's rules.
	cfg.Shared, cfg.SharedGroup = c.Bool("shared") || s.access != nil || s.name != "", c.String("shared-group")
	if cfg.TLS, err = s.tlsConfig(c); err != nil {
		return cfg, err
	}
	cfg.TLS.Operators = s.requiresAccessFile(&cfg.TLS)
	cfg.X509 = cfg.TLS.Listen != "" || cfg.TLS.Unify
	if cfg.Listen, err = s.listenAddr(c, &cfg.TLS); err != nil {
		return cfg, err
	}
	if cfg.Ensemble, err = s.ensemble(c); err != nil {
		return cfg, err
	}
	cfg.Operators, err = s.operators(c)
	return cfg, err
}

// baseConfig copies the settings that map directly to server options.
func (s *settings) baseConfig() zkserver.Config {
	cfg := zkserver.Config{
		Tick: s.TickTime, MinSessionTimeout: s.MinSessionTimeout, MaxSessionTimeout: s.MaxSessionTimeout,
		MaxConns: s.MaxConns, MaxConnsPerAddr: s.MaxClientConns, MaxFrame: s.MaxBuffer,
		MaxWatchMemory: s.MaxWatchMemory, MaxWatchMemoryPerConn: s.MaxConnWatchMemory,
		MaxMultiMemory: s.MaxMultiMemory, MaxOutput: s.MaxOutputMemory,
		Words: s.Words, File: zoocfg.Mask(s.text), SlowSync: s.FsyncWarning,
		SnapshotEntries: s.SnapCount, SnapshotBytes: s.SnapBytes,
		DigestHash: s.DigestHash, NoDigest: s.NoDigest,
		SuperDigest: s.SuperDigest, SkipACL: s.SkipACL, SuperX509: s.X509SuperUser,
		NoTTL: !s.TTLNodes, EnforceQuotas: s.EnforceQuota, ReconfigEnabled: s.Reconfig, OneVoter: !s.Standalone,
		SweepInterval: s.ContainerCheck, SweepPerMinute: s.ContainersPerMinute, UnusedContainers: s.NeverUsedContainer,
		ReadOnlyMode: s.ReadOnly, LinearizableReads: s.Linearizable,
		SASL:    zkserver.SASL(s.SASL),
		Control: true, OwnProcess: true,
	}
	if s.EnforceAuth {
		cfg.EnforceAuth = s.AuthSchemes
	}
	least := max(minSegment, int64(s.MaxBuffer)+segmentReserve) // a segment must hold the largest request
	if cfg.SegmentBytes = s.PreAllocBytes; s.PreAllocBytes > 0 && s.PreAllocBytes < least {
		cfg.SegmentBytes = least
	}
	if s.Given("maxCnxns") && s.MaxConns == 0 {
		cfg.MaxConns = math.MaxInt32
	}
	switch {
	case s.name == "" && !s.Given("maxClientCnxns"):
		cfg.MaxConnsPerAddr = 0 // use mw's default
	case s.MaxClientConns == 0:
		cfg.MaxConnsPerAddr = math.MaxInt32
	}
	return cfg
}

// listenAddr returns the address for plaintext clients, or "" if the server accepts only TLS.
func (s *settings) listenAddr(c *cli.Context, t *zkserver.TLS) (string, error) {
	switch {
	case s.access != nil && s.access.clients != "":
		if t.Unify {
			return s.access.clients, nil // Plaintext clients are accepted too; printAccessSummary warns about that.
		}
		t.Only = true
		return "", nil
	case c.IsSet("listen"):
		return c.String("listen"), s.checkListen(c, c.String("listen"))
	case s.name == "" && t.Listen != "" && !s.Given("clientPort"):
		t.Only = true // only a TLS address was requested
		return "", nil
	case s.ClientPort == 0:
		t.Only = true
		return "", nil
	case s.name == "" && s.ClientAddress == "":
		return joinPort("127.0.0.1", s.ClientPort), nil
	}
	addr := joinPort(s.ClientAddress, s.ClientPort)
	return addr, s.checkConfiguredAddr(c, s.ClientAddress, "clientPort", s.ClientPort, "clientPortAddress=127.0.0.1")
}

// tlsConfig returns the TLS settings for clients. A non-loopback address is allowed without
// --insecure if clients must present a certificate.
func (s *settings) tlsConfig(c *cli.Context) (zkserver.TLS, error) {
	t := zkserver.TLS{Unify: s.PortUnification, Listen: c.String("tls-listen")}
	if s.access != nil && !t.Unify {
		t.Listen = cmp.Or(t.Listen, s.access.clients)
	}
	if t.Listen == "" && s.SecureClientPort != 0 {
		t.Listen = joinPort(s.SecureClientAddress, s.SecureClientPort)
	}
	if t.Listen == "" && !t.Unify {
		if c.IsSet("tls-cert") || c.IsSet("tls-key") || c.IsSet("tls-ca") {
			return t, cmdline.Usagef(c, "--tls-cert, --tls-key and --tls-ca require --tls-listen")
		}
		return t, nil
	}
	t.Cert, t.Key, t.CA = s.TLS.KeyStore, c.String("tls-key"), s.TLS.TrustStore
	t.Key = cmp.Or(t.Key, t.Cert)
	if t.Cert == "" {
		return t, cmdline.Usagef(c, "--tls-listen needs --tls-cert")
	}
	t.ClientAuth = map[string]tls.ClientAuthType{
		"none": tls.NoClientCert, "want": tls.VerifyClientCertIfGiven, "need": tls.RequireAndVerifyClientCert,
	}[s.TLS.ClientAuth]
	t.MinVersion, t.MaxVersion = tlsVersionRange(s.TLS.Protocols)
	if err := restrictSuites(&t, s.TLS.CipherSuites); err != nil {
		return t, configError(fmt.Errorf("%s: ssl.ciphersuites: %w", s.from(), err))
	}
	if t.Listen == "" || t.ClientAuth == tls.RequireAndVerifyClientCert {
		return t, nil
	}
	host, _, err := net.SplitHostPort(t.Listen)
	if err != nil {
		return t, cmdline.Usagef(c, "--tls-listen: %q is not an address such as 127.0.0.1:2281", t.Listen)
	}
	if cmdline.IsLoopback(host) || s.allowExposure("TLS at "+t.Listen, true) {
		return t, nil
	}
	const hint = "require client certificates with --tls-ca, or with ssl.trustStore.location and ssl.clientAuth=need; or add --insecure"
	risk := t.Listen + " is reachable from other machines and does not require client certificates: " + danger
	return t, cmdline.RequireInsecure(c, "", risk, hint)
}

// tlsVersionRange returns the lowest and highest of the named TLS versions. Zero selects Go's
// default.
func tlsVersionRange(names []string) (low, high uint16) {
	for _, name := range names {
		v := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if low == 0 || v < low {
			low = v
		}
		high = max(high, v)
	}
	return low, high
}

// restrictSuites allows only the named cipher suites, and the TLS versions that can negotiate one of them.
func restrictSuites(t *zkserver.TLS, names []string) error {
	if len(names) == 0 {
		return nil
	}
	hasTLS12 := false
	for _, name := range names {
		i := slices.IndexFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 {
			var known []string
			for _, s := range tls.CipherSuites() {
				known = append(known, s.Name)
			}
			return fmt.Errorf("%q is unknown or insecure; supported suites are %s", name, strings.Join(known, ", "))
		}
		suite := tls.CipherSuites()[i]
		t.CipherSuites = append(t.CipherSuites, suite.ID)
		hasTLS12 = hasTLS12 || slices.Contains(suite.SupportedVersions, tls.VersionTLS12)
	}
	t.MinVersion, t.MaxVersion = cmp.Or(t.MinVersion, tls.VersionTLS12), cmp.Or(t.MaxVersion, tls.VersionTLS13)
	if !hasTLS12 {
		t.MinVersion = tls.VersionTLS13
	}
	// With TLS 1.3, Go selects this suite whatever the list has, unless a peer lacks AES instructions.
	if !slices.Contains(t.CipherSuites, tls.TLS_AES_128_GCM_SHA256) {
		t.MaxVersion = tls.VersionTLS12
	}
	if t.MinVersion > t.MaxVersion {
		return errors.New("no enabled protocol can use these suites: add TLS_AES_128_GCM_SHA256 for TLSv1.3, or a suite for TLSv1.2")
	}
	return nil
}

// operators returns the HTTP addresses of the AdminServer and the metrics endpoint.
func (s *settings) operators(c *cli.Context) (zkserver.Operators, error) {
	o := zkserver.Operators{Admin: c.String("admin"), AdminPath: s.Admin.URL, Metrics: c.String("metrics"), ProcessMetrics: s.Metrics.Process, Idle: s.Admin.Idle}
	for _, flag := range []string{"admin", "metrics"} {
		if addr := c.String(flag); addr != "" {
			host, _, err := net.SplitHostPort(addr)
			if err != nil {
				return o, cmdline.Usagef(c, "--%s: %q is not an address such as 127.0.0.1:8080", flag, addr)
			}
			if err := s.checkAdminAddr(c, "--"+flag+" "+addr, "--"+flag+" "+addr, host); err != nil {
				return o, err
			}
		}
	}
	var err error
	// Failing to bind one of these addresses is fatal only if a flag requested that address.
	o.AdminMayFail, o.MetricsMayFail = o.Admin == "", o.Metrics == ""
	if o.Admin == "" && s.Admin.Enabled {
		o.Admin, err = s.operatorAddr(c, "AdminServer", "admin.serverAddress", s.adminHost(), s.Admin.Port)
	}
	if err == nil && o.Metrics == "" && s.Metrics.Prometheus {
		o.Metrics, err = s.operatorAddr(c, "metrics", "metricsProvider.httpHost", s.Metrics.Address, s.Metrics.Port)
	}
	return o, err
}

// warnUnknownWords warns about whitelisted entries that are not four-letter words.
func (s *settings) warnUnknownWords(c *cli.Context) {
	key := "4lw.commands.whitelist"
	if c.IsSet("words") {
		key = "--words"
	}
	_, unknown := operators.NewWhitelist(s.Words)
	// These two words control Apache ZooKeeper's trace log.
	unknown = slices.DeleteFunc(unknown, func(word string) bool { return word == "gtmk" || word == "stmk" })
	if len(unknown) > 0 {
		console.Notef("warning: %s: this server does not implement %s", key, strings.Join(unknown, ", "))
	}
}
