package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// settings is the server's merged configuration: a zoo.cfg or mw's defaults, overridden by flags.
type settings struct {
	zoocfg.Config
	name      string // the path of the zoo.cfg, or ""
	text      string // the contents of the zoo.cfg
	keys      bool   // true if --set was used
	id        int    // this server's member ID in an ensemble
	exposures []exposure

	record *apacheRecord // the record to store once the server has opened its data directory, or nil

	sources map[string]string // the variable that sets each system property

	access *serverAccess // nil if there is no access file or a zoo.cfg is used
}

// merge reads the zoo.cfg and applies the flags that correspond to its keys.
func (s *settings) merge(c *cli.Context) error {
	s.name, s.keys = c.String("config"), len(c.StringSlice("set")) > 0
	var err error
	if s.name != "" {
		err = s.readFile()
	} else {
		s.Config, err = zoocfg.Parse("defaults", nil)
		s.TickTime, s.MaxSessionTimeout = 500*time.Millisecond, time.Minute
		s.Admin.Enabled, s.TTLNodes = false, true
	}
	if err != nil {
		return configError(err)
	}
	for _, one := range c.StringSlice("set") {
		key, value, ok := strings.Cut(one, "=")
		if !ok || key == "" {
			return cmdline.Usagef(c, "--set: %q must have the form KEY=VALUE", one)
		}
		if err := s.Set("--set", key, value); err != nil {
			return configError(err)
		}
	}
	if c.IsSet("words") {
		if err := s.Set("--words", "4lw.commands.whitelist", c.String("words")); err != nil {
			return err
		}
	}
	if c.IsSet("linearizable-reads") {
		s.Set("--linearizable-reads", "linearizableReads", strconv.FormatBool(c.Bool("linearizable-reads")))
	}
	for _, f := range []struct{ flag, key string }{{"tls-cert", "ssl.keyStore.location"}, {"tls-ca", "ssl.trustStore.location"}} {
		if c.IsSet(f.flag) {
			s.Set("--"+f.flag, f.key, c.String(f.flag))
		}
	}
	if s.name == "" {
		if err := s.useAccess(c); err != nil {
			return err
		}
	}
	if s.name == "" && !s.Given("ssl.clientAuth") && s.TLS.TrustStore == "" {
		s.TLS.ClientAuth = "none" // without a zoo.cfg, only --tls-ca enables client certificates
	}
	if err := s.memberFlags(c); err != nil {
		return err
	}
	if err := s.check(c); err != nil {
		return err
	}
	if s.name != "" && !c.IsSet("words") {
		// Apache ZooKeeper always allows these words, because its own scripts need them.
		s.Words = append(s.Words, "srvr")
		if s.ReadOnly {
			s.Words = append(s.Words, "isro")
		}
	}
	return nil
}

// readFile reads the zoo.cfg and its dynamic configuration file.
func (s *settings) readFile() error {
	text, err := os.ReadFile(s.name)
	if err != nil {
		return err
	}
	s.text = string(text)
	if s.Config, err = zoocfg.Parse(s.name, text); err != nil {
		return err
	}
	if s.DynamicFile == "" {
		return nil
	}
	if text, err = os.ReadFile(s.DynamicFile); err != nil {
		return err
	}
	return s.ParseServers(s.DynamicFile, text)
}

// check validates the merged settings.
func (s *settings) check(c *cli.Context) error {
	if err := s.findSelf(c); err != nil {
		return err
	}
	if c.IsSet("listen") && s.ClientPort == 0 || s.name == "" && !s.Given("clientPort") && s.ClientPort == 0 {
		s.ClientPort = 2181
	}
	if s.ownData(c) && s.DataDir == "" {
		s.DataDir = "-" // a placeholder that passes validation and is never used
	}
	properties, err := s.jvmProperties(c)
	if err != nil {
		return err
	}
	if err := s.LoadSASL(s.from(), properties, os.ReadFile); err != nil {
		return configError(err)
	}
	// These flags start the endpoints, so the keys that restrict them apply.
	s.Admin.Enabled = s.Admin.Enabled || c.String("admin") != ""
	s.Metrics.Prometheus = s.Metrics.Prometheus || c.String("metrics") != ""
	if err := s.Check(s.from()); err != nil {
		return configError(err)
	}
	return configError(cmp.Or(zoocfg.Store(s.TLS.KeyStore), zoocfg.Store(s.TLS.TrustStore)))
}

// ownData reports whether the data directory comes from --data or mw's default, rather than from
// the dataDir key of a zoo.cfg.
func (s *settings) ownData(c *cli.Context) bool {
	return c.String("data") != "" || s.name == "" && !s.Given("dataDir") && !s.Given("dataLogDir")
}

// from returns the name of the settings' source, for use in error messages that have no line
// number.
func (s *settings) from() string {
	switch {
	case s.name != "":
		return s.name
	case s.keys:
		return "--set"
	case s.access != nil:
		return s.access.path
	}
	return "flags"
}

// warnf adds a warning about a key.
func (s *settings) warnf(key, format string, args ...any) {
	s.Warnings = append(s.Warnings, zoocfg.Warning{File: s.from(), Key: key, Text: fmt.Sprintf(format, args...)})
}

// warn prints the collected warnings, such as misspelled keys.
func (s *settings) warn() {
	for _, w := range s.Warnings {
		console.Notef("warning: %s", w)
	}
}

// configError gives a configuration error the usage exit code. Permission errors keep their own
// code.
func configError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage}
}

// dataDirectory returns the server's data directory, and writes no files. In a dataDir, mw uses its
// own subdirectory, so that Apache ZooKeeper's version-2 directory stays untouched.
func (s *settings) dataDirectory(c *cli.Context) (string, error) {
	if s.ownData(c) {
		return cmdline.DataDir(c, "server")
	}
	logs := cmp.Or(s.DataLogDir, s.DataDir)
	if s.NoCreate {
		for _, dir := range []string{s.DataDir, logs} {
			if _, err := os.Stat(dir); err != nil {
				return "", configError(fmt.Errorf("%s: dataDir: %w, and datadir.autocreate=false prevents creating it", s.from(), err))
			}
		}
	}
	dir := filepath.Join(logs, DataFolder)
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return dir, s.checkDataLocation(dir)
}

// DataFolder is the name of mw's subdirectory in the dataDir of a zoo.cfg.
const DataFolder = "mw"

// whereFile is the name of a file in dataDir that records where the data is, if the dataLogDir key
// places the data elsewhere. The file keeps a server from starting empty after dataLogDir is
// changed.
const whereFile = "mw.where"

// checkDataLocation fails if dir is not the data directory that the previous start used.
func (s *settings) checkDataLocation(dir string) error {
	note := filepath.Join(s.DataDir, whereFile)
	at, err := os.ReadFile(note)
	before := strings.TrimSpace(string(at))
	if errors.Is(err, fs.ErrNotExist) {
		before, err = filepath.Abs(filepath.Join(s.DataDir, DataFolder))
		if err == nil && !exists(filepath.Join(before, "IDENTITY")) {
			before = dir // there is no data yet
		}
	}
	if err != nil {
		return err
	}
	if before != dir {
		return configError(fmt.Errorf("%s: the data is in %s, but dataLogDir points to %s; restore the setting, or move the directory and remove %s", s.from(), before, dir, note))
	}
	return nil
}

// recordDataLocation records the data directory dir for the next start, if dir is outside dataDir.
func (s *settings) recordDataLocation(dir string) error {
	note := filepath.Join(s.DataDir, whereFile)
	if within, err := filepath.Abs(filepath.Join(s.DataDir, DataFolder)); err != nil || within == dir || exists(note) {
		return err
	}
	if err := os.MkdirAll(s.DataDir, 0o700); err != nil {
		return err
	}
	return filetree.WriteAtomically(s.DataDir, whereFile, note, func(f *os.File) error {
		_, err := fmt.Fprintln(f, dir)
		return errors.Join(err, f.Sync())
	})
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
