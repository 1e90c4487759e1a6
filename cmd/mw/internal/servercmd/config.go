package servercmd

import (
	"errors"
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
	err = s.chooseData(c, &cfg)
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
	cfg.Shared = c.Bool("shared") || s.name != "" // A zoo.cfg keeps ZooKeeper's rules.
	cfg.SharedGroup, cfg.HasAccessFile = c.String("shared-group"), s.access != nil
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
		SASL:     zkserver.SASL(s.SASL),
		IPv4Only: s.IPv4Only, Control: true, OwnProcess: true,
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
