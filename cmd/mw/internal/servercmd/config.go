package servercmd

import (
	"cmp"
	"crypto/tls"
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
	minSegment     = 5 << 20  // the minimum size of a log segment
	defaultSegment = 16 << 20 // the size of a log segment without preAllocSize
	segmentReserve = 1 << 20  // the space that a segment needs in addition to the largest request
)

// Config builds the server's configuration from the flags, the zoo.cfg and the access file.
func Config(c *cli.Context) (zkserver.Config, error) {
	_, cfg, err := settingsAndConfig(c)
	return cfg, err
}

// settingsAndConfig is like [Config], and also returns the settings.
func settingsAndConfig(c *cli.Context) (*settings, zkserver.Config, error) {
	s, cfg, err := configWithUsableJVMFlags(c)
	if err == nil {
		err = s.checkRestrictions(cfg)
	}
	if err != nil {
		s.warn() // Print the warnings before the error: they may reveal that a missing key is only misspelled.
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
	s.warnDebianRestrictions(cfg)
	s.warnUnknownWords(c)
	for _, notice := range s.jvmNotices() {
		console.Notef("%s", notice)
	}
	s.warn()
	s.printExposures()
	if err == nil {
		s.printAccessSummary(&cfg)
	}
	return s, cfg, err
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
		DigestHash:  s.DigestHash,
		SuperDigest: s.SuperDigest, SkipACL: s.SkipACL, SuperX509: s.X509SuperUser,
		NoTTL: !s.TTLNodes, EnforceQuotas: s.EnforceQuota, ReconfigEnabled: s.Reconfig, OneVoter: !s.Standalone,
		SweepInterval: s.ContainerCheck, SweepPerMinute: s.ContainersPerMinute, UnusedContainers: s.NeverUsedContainer,
		ReadOnlyMode: s.ReadOnly, LinearizableReads: s.Linearizable,
		SASL:    zkserver.SASL(s.SASL),
		Control: true, OwnProcess: true,
	}
	if s.SkipACL {
		s.warnf("skipACL", "is yes, so every client can read and change every znode; remove the setting to enforce ACLs")
	}
	if s.EnforceAuth {
		cfg.EnforceAuth = s.AuthSchemes
	}
	least := max(minSegment, int64(s.MaxBuffer)+segmentReserve) // a segment must hold the largest request
	if cfg.SegmentBytes = s.PreAllocBytes; s.PreAllocBytes > 0 && s.PreAllocBytes < least {
		cfg.SegmentBytes = least
		s.warnf("preAllocSize", "is too small for the largest request; using log segments of %d KiB", least>>10)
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
	var err error
	if t.CipherSuites, err = cipherSuites(s.TLS.CipherSuites); err != nil {
		return t, configError(fmt.Errorf("%s: ssl.ciphersuites: %w", s.from(), err))
	}
	t.MinVersion, t.MaxVersion = tlsVersionRange(s.TLS.Protocols)
	if len(s.TLS.CipherSuites) > 0 && len(t.CipherSuites) == 0 { // TLS 1.2 would use Go's default suites
		if t.MaxVersion == tls.VersionTLS12 {
			return t, configError(fmt.Errorf("%s: ssl.ciphersuites lists only TLS 1.3 suites, but that version is disabled: add TLSv1.3 to ssl.enabledProtocols", s.from()))
		}
		t.MinVersion = tls.VersionTLS13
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

// cipherSuites maps cipher suite names to IDs. TLS 1.3 suites are accepted but omitted, because Go
// always enables them.
func cipherSuites(names []string) (ids []uint16, err error) {
	for _, name := range names {
		i := slices.IndexFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 {
			var known []string
			for _, s := range tls.CipherSuites() {
				known = append(known, s.Name)
			}
			return nil, fmt.Errorf("%q is unknown or insecure; supported suites are %s", name, strings.Join(known, ", "))
		}
		if s := tls.CipherSuites()[i]; slices.Contains(s.SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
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

// warnUnknownWords warns about whitelisted four-letter words that the server does not implement.
func (s *settings) warnUnknownWords(c *cli.Context) {
	key := "4lw.commands.whitelist"
	if c.IsSet("words") {
		key = "--words"
	}
	if _, unknown := operators.NewWhitelist(s.Words); len(unknown) > 0 {
		console.Notef("warning: %s: this server does not implement %s", key, strings.Join(unknown, ", "))
	}
}
