package servercmd

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/zkserver/zoocfg"
	"github.com/urfave/cli/v2"
)

// jvmVariables lists the variables that the JVM, Debian's service and the start scripts of Kafka
// and ZooKeeper take JVM flags from. Later variables override earlier variables.
var jvmVariables = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPTS",
	"KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS",
	"SERVER_JVMFLAGS", "JVMFLAGS", "_JAVA_OPTIONS",
}

// noAutocreateVariable makes zkServer.sh pass -Dzookeeper.datadir.autocreate=false.
const noAutocreateVariable = "ZOO_DATADIR_AUTOCREATE_DISABLE"

// jvmProperties returns the system properties (-DNAME=VALUE) that Apache ZooKeeper would receive if it were
// started with the same zoo.cfg and environment. It fails if it cannot know them all.
func (s *settings) jvmProperties(c *cli.Context) (map[string]string, error) {
	if s.name == "" {
		return nil, nil
	}
	dir, err := filepath.Abs(filepath.Dir(s.name))
	if err != nil {
		return nil, err
	}
	vars := shellVariables{"ZOOCFGDIR": dir}
	if !c.Bool("jvm-env-sourced") {
		for _, script := range jvmScripts(dir) {
			if err := vars.read(script); errors.Is(err, errUnquoted) {
				return nil, configError(err)
			} else if err != nil {
				return nil, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: sourcingHint(dir)}
			}
		}
	}
	var properties map[string]string
	properties, s.sources, err = systemProperties(vars)
	return properties, configError(err)
}

// systemProperties returns the properties in the variables, and the variable that sets each property.
func systemProperties(vars shellVariables) (properties, sources map[string]string, err error) {
	properties, sources = map[string]string{}, map[string]string{}
	if vars.get(noAutocreateVariable) != "" {
		const name = "zookeeper.datadir.autocreate"
		properties[name], sources[name] = "false", noAutocreateVariable
	}
	for _, variable := range jvmVariables {
		for _, flag := range splitFlags(variable, vars.get(variable)) {
			if err := checkFlag(flag); err != nil {
				return nil, nil, fmt.Errorf("%s: %w", variable, err)
			}
			_, _, incomplete := cutUnset(flag)
			if property, ok := strings.CutPrefix(flag, "-D"); ok && !incomplete {
				name, value, _ := strings.Cut(property, "=")
				properties[name], sources[name] = value, variable
			}
		}
	}
	return properties, sources, nil
}

// checkFlag returns an error if a flag may stand for settings that the server cannot see.
func checkFlag(flag string) error {
	before, variable, incomplete := cutUnset(flag)
	if strings.HasPrefix(flag, "@") || strings.HasPrefix(flag, "-XX:VMOptionsFile=") {
		return fmt.Errorf("the flag %s reads more flags from a file, and they may restrict access: move them into the variable or zoo.cfg", before)
	}
	if !incomplete {
		return nil
	}
	property, isProperty := strings.CutPrefix(before, "-D")
	name, _, hasName := strings.Cut(property, "=")
	if len(before) > len("-D") && (!isProperty || hasName && !zoocfg.IsKey(name)) {
		return nil // The flag is not for the server, whatever the variable holds.
	}
	return fmt.Errorf("a flag uses $%[1]s, which is not set, and may restrict access: set %[1]s for the server, even to an empty value", variable)
}

var (
	quotedText = lazyregexp.New(`"[^"]*"|'[^']*'`)
	quotedFlag = lazyregexp.New(`("[^"]*"|'[^']*'|\S)+`)
)

// splitFlags splits the value of a variable. The JVM removes quotes from the variables that it reads itself,
// whose names end in OPTIONS. A start script splits its variables at every space.
func splitFlags(variable, value string) []string {
	if !strings.HasSuffix(variable, "OPTIONS") {
		return strings.Fields(value)
	}
	flags := quotedFlag().FindAllString(value, -1)
	for i, flag := range flags {
		flags[i] = quotedText().ReplaceAllStringFunc(flag, func(quoted string) string { return quoted[1 : len(quoted)-1] })
	}
	return flags
}

// jvmNotices returns a log line for each applied JVM flag. The lines omit the values, which may be
// secret.
func (s *settings) jvmNotices() (lines []string) {
	for _, name := range s.Properties {
		lines = append(lines, fmt.Sprintf("using the JVM flag -D%s from %s", name, s.sources[name]))
	}
	return lines
}
