package servercmd

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// sourcingHint returns the remedy for scripts that the server cannot read.
func sourcingHint(dir string) string {
	program, _ := os.Executable()
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool { return arg == "--check" })
	hint := "let a shell read the scripts, with this line in the server's systemd unit: "
	if names := startVariables(dir); len(names) > 0 {
		hint = "set " + strings.Join(names, " and ") + " as zkServer.sh does, and " + hint
	}
	return hint + execStart(dir, append([]string{cmp.Or(program, "mw")}, args...))
}

// startVariables returns the variables that the scripts expect from zkEnv.sh, except for ZOOCFGDIR. Without them,
// a script would skip a conditional include.
func startVariables(dir string) []string {
	var all strings.Builder
	for _, script := range jvmScripts(dir) {
		text, _ := os.ReadFile(script) // A missing script uses no variable.
		all.Write(text)
	}
	text := strings.ReplaceAll(all.String(), "${", "$")
	return slices.DeleteFunc([]string{"ZOOBINDIR", "ZOOKEEPER_PREFIX"}, func(name string) bool {
		return !strings.Contains(text, "$"+name) || strings.Contains(text, name+"=")
	})
}

// execStart returns the line of a systemd unit that sources the scripts, exports their variables, and runs a command.
// The line also covers the scripts that do not exist yet.
//
// In POSIX mode, bash exits if a script includes a missing file or has a syntax error. The line sets
// --jvm-env-sourced by its variable, so that it also starts release 1.6.0 before an upgrade.
func execStart(dir string, command []string) string {
	var line strings.Builder
	fmt.Fprintf(&line, "set -a; ZOOCFGDIR=%s; ", quoteWord(dir))
	for _, name := range startVariables(dir) {
		fmt.Fprintf(&line, ": ${%s:?}; ", name)
	}
	line.WriteString("for f in")
	for _, script := range jvmScripts(dir) {
		line.WriteString(" " + quoteWord(script))
	}
	line.WriteString(`; do [ ! -f "$f" ] || . "$f"; done; MW_SERVER_JVM_ENV_SOURCED=true; exec`)
	for _, word := range command {
		line.WriteString(" " + quoteWord(word))
	}
	forSystemd := strings.NewReplacer(`\`, `\\`, `'`, `\'`, "$", "$$", "%", "%%")
	return "ExecStart=/bin/bash --posix -c '" + forSystemd.Replace(line.String()) + "'"
}

var bareWord = lazyregexp.New(`^[\w@%+=:,./-]+$`)

// quoteWord quotes a word for the shell. It uses double quotes, because the unit's line has single quotes.
func quoteWord(word string) string {
	if bareWord().MatchString(word) {
		return word
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(word) + `"`
}
