package servercmd

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// jvmVariables lists the variables that the JVM, Debian's service and the start scripts of Kafka
// and ZooKeeper take JVM flags from. Later variables override earlier variables.
var jvmVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPTS", "KAFKA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS"}

// configWithUsableJVMFlags is like [settings.load], but ignores each optional JVM flag that would
// prevent the start, with a warning. The server then starts, unless [settings.checkRestrictions] objects.
func configWithUsableJVMFlags(c *cli.Context) (*settings, zkserver.Config, error) {
	s := new(settings)
	cfg, err := s.load(c)
	if len(s.optional) == 0 || err == nil && checkTLSFiles(cfg.TLS) == nil {
		return s, cfg, err
	}
	skipped := map[string]error{}
	for _, name := range s.optional {
		skipped[name] = nil
	}
	try := func() error {
		cfg, err := (&settings{skipped: skipped}).load(c)
		return cmp.Or(err, checkTLSFiles(cfg.TLS))
	}
	if try() != nil {
		return s, cfg, err // the server does not start without the flags either
	}
	// Add the flags one at a time. A flag may need a later flag, so repeat until no flag is added.
	for before := 0; before != len(skipped); {
		before = len(skipped)
		for _, name := range slices.Sorted(maps.Keys(skipped)) {
			delete(skipped, name)
			if err := try(); err != nil {
				skipped[name] = err
			}
		}
	}
	s = &settings{skipped: skipped}
	cfg, err = s.load(c)
	return s, cfg, err
}

// checkTLSFiles returns an error if the server cannot load the files for TLS with clients.
func checkTLSFiles(t zkserver.TLS) error {
	if t.Cert == "" {
		return nil
	}
	if _, err := tls.LoadX509KeyPair(t.Cert, t.Key); err != nil || t.CA == "" {
		return err
	}
	text, err := os.ReadFile(t.CA)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(text) {
		return fmt.Errorf("%s contains no PEM certificate", t.CA)
	}
	return err
}

// jaasProperty names the JAAS file.
const jaasProperty = "java.security.auth.login.config"

// saslProperty matches the system properties that configure SASL. With a JAAS file, they are not
// optional, because the server could admit unauthenticated clients without them.
var saslProperty = lazyregexp.New(`(?i)^zookeeper\.(.*sasl|authProvider\.|superUser|enforce\.auth\.)`)

// usedJVMProperties returns the system properties without the skipped properties, and sets s.optional.
func (s *settings) usedJVMProperties() map[string]string {
	properties := s.jvmProperties()
	hasJAAS := s.Given(jaasProperty) || properties[jaasProperty] != ""
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		required := name == jaasProperty || hasJAAS && saslProperty().MatchString(name)
		if required || !serverProperty().MatchString("-D"+name) {
			continue
		}
		s.optional = append(s.optional, name)
		if reason, skip := s.skipped[name]; skip {
			s.noteUnapplied(name, properties[name], reason)
			delete(properties, name)
			s.Warnings = append(s.Warnings, zoocfg.Warning{
				File: "JVM flags", Key: name, Text: fmt.Sprintf("has no effect, because it would prevent the start: %v", reason),
			})
		}
	}
	return properties
}

// jvmNotices returns a log line for each applied JVM flag. The lines omit the values, which may be
// secret.
func (s *settings) jvmNotices() (lines []string) {
	for _, name := range s.Properties {
		lines = append(lines, fmt.Sprintf("using the JVM flag -D%s from %s", name, s.sources[name]))
	}
	return lines
}

// limitMaxBufferFlag lowers an ensemble member's jute.maxbuffer if a JVM flag sets it. A member that
// does not apply the flag fails on a request that does not fit into its log segments.
func (s *settings) limitMaxBufferFlag() {
	const key = "jute.maxbuffer"
	segment := min(max(cmp.Or(s.PreAllocBytes, defaultSegment), minSegment), defaultSegment)
	limit := int(segment - segmentReserve)
	if s.MaxBuffer <= limit || !slices.Contains(s.Properties, key) {
		return
	}
	s.MaxBuffer = limit
	s.Warnings = append(s.Warnings, zoocfg.Warning{
		File: "JVM flags", Key: key,
		Text: fmt.Sprintf("may be too large for the other members: using %d bytes; for a larger value, stop all members, then set it in zoo.cfg", limit),
	})
}

// jvmProperties returns the system properties (-DNAME=VALUE) that Apache ZooKeeper would receive if
// it were started with the same zoo.cfg and environment. It records the flags that only a shell
// could evaluate in s.unapplied.
func (s *settings) jvmProperties() map[string]string {
	if s.name == "" {
		return nil
	}
	scripts := readJVMScripts(filepath.Dir(s.name), s.warnf)
	properties := map[string]string{}
	s.sources = map[string]string{}
	for _, variable := range jvmVariables {
		flags := scripts.vars.get(variable)
		if slices.Contains(strings.Fields(flags), unevaluated) {
			s.warnf(variable, "lacks the flags that a command prints, because mw does not run the command: set them in zoo.cfg")
		}
		for name, value := range systemProperties(flags) {
			if !strings.Contains(name+value, unevaluated) {
				properties[name], s.sources[name] = value, variable
			} else if serverProperty().MatchString("-D" + name) {
				s.Warnings = append(s.Warnings, zoocfg.Warning{
					File: variable, Key: name, Text: "has no effect, because mw does not run the command in its value: set it in zoo.cfg",
				})
			}
		}
	}
	for _, flags := range scripts.possible {
		for name, value := range maps.Collect(systemProperties(flags)) {
			if value != properties[name] {
				s.noteUnapplied(name, value, errNeedsShell)
			}
		}
	}
	return properties
}

// systemProperties yields the name and value of each -D flag.
func systemProperties(flags string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for flag := range strings.FieldsSeq(flags) {
			property, ok := strings.CutPrefix(flag, "-D")
			name, value, _ := strings.Cut(property, "=")
			if ok && !yield(name, value) {
				return
			}
		}
	}
}

// serverPropertyPattern matches the start of a flag that may configure the server.
const serverPropertyPattern = `-D(zookeeper|java\.security|jute|znode|readonlymode)\.`

var serverProperty = lazyregexp.New(serverPropertyPattern)

var errNeedsShell = errors.New("it depends on a command or a condition, and mw runs no shell: set it in zoo.cfg")

// enabledKey returns the key that a flag enables. It fails if the flag turns its setting off, or if the
// key is already set.
func (s *settings) enabledKey(name, value string) (key string, ok bool) {
	key, ok = strings.CutPrefix(name, "zookeeper.")
	off := slices.Contains([]string{"", "false", "no", "off", "0", "-1"}, strings.ToLower(value))
	return key, ok && !off && !s.Given(key)
}

// noteUnapplied records a flag that is not applied, unless the flag turns its setting off or a key
// overrides it. It must be called before any flag is applied.
func (s *settings) noteUnapplied(name, value string, reason error) {
	key, ok := s.enabledKey(name, value)
	if !ok {
		return
	}
	if s.unapplied == nil {
		s.unapplied = map[string]error{}
	}
	s.unapplied[key] = reason
}

// checkRestrictions returns an error if the server would admit connections that an unapplied JVM
// flag excludes.
func (s *settings) checkRestrictions(cfg zkserver.Config) error {
	for _, key := range slices.Sorted(maps.Keys(s.unapplied)) {
		if !s.isOpenWithout(key, cfg) {
			continue
		}
		name := "zookeeper." + key
		s.Warnings = slices.DeleteFunc(s.Warnings, func(w zoocfg.Warning) bool { return w.Key == name })
		return configError(fmt.Errorf("the JVM flag -D%s restricts access, but cannot be applied: %v; "+
			"to start without the restriction, add --set %s=false", name, s.unapplied[key], key))
	}
	return nil
}

// warnDebianRestrictions warns about each restriction in /etc/default/zookeeper that is not in effect. The
// server does not apply that file, because it may be left over from a service that no longer runs.
func (s *settings) warnDebianRestrictions(cfg zkserver.Config) {
	dir := filepath.Dir(s.name)
	path, ok := debianDefaults(dir)
	if s.name == "" || !ok || !exists(path) {
		return
	}
	missing := map[string]bool{}
	for _, flags := range possibleJVMFlags(dir, []string{path}) {
		for name, value := range maps.Collect(systemProperties(flags)) {
			if key, ok := s.enabledKey(name, value); ok && s.isOpenWithout(key, cfg) {
				missing[name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		s.Warnings = append(s.Warnings, zoocfg.Warning{
			File: path, Key: name, Text: "restricts access, but has no effect: pass this file's JAVA_OPTS to mw in JVMFLAGS, or remove the flag",
		})
	}
}

// debianDefaults returns the path of /etc/default/zookeeper, if dir is the directory that Debian's service
// uses: /etc/zookeeper/conf, or the target of that link.
func debianDefaults(dir string) (path string, ok bool) {
	dir, err := filepath.Abs(dir)
	root, inEtc := strings.CutSuffix(filepath.Dir(dir), "/etc/zookeeper")
	if err != nil || !inEtc {
		return "", false
	}
	given, _ := os.Stat(dir)
	used, _ := os.Stat(root + "/etc/zookeeper/conf")
	return root + "/etc/default/zookeeper", os.SameFile(given, used)
}

// isOpenWithout reports whether enabling a key would restrict access to a server with the given
// configuration.
func (s *settings) isOpenWithout(key string, cfg zkserver.Config) bool {
	switch key {
	case "sessionRequireClientSASLAuth":
		return !slices.Equal(cfg.EnforceAuth, []string{"sasl"})
	case "enforce.auth.enabled":
		return len(cfg.EnforceAuth) == 0
	case "ssl.crl", "ssl.ocsp":
		return cfg.TLS.ClientAuth != tls.NoClientCert
	case "ssl.quorum.crl", "ssl.quorum.ocsp":
		return s.PeerTLS.On || s.PeerTLS.Unify
	case "admin.forceHttps", "admin.needClientAuth":
		return s.Admin.Enabled && cfg.Operators.Admin != ""
	}
	return false
}
