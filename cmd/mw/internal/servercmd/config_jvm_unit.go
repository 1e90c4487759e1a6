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
func sourcingHint(dir string, scripts []string) string {
	program, _ := os.Executable()
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool { return arg == "--check" })
	return "let a shell read the scripts, with this line in the server's systemd unit: " +
		execStart(dir, scripts, append([]string{cmp.Or(program, "mw")}, args...))
}

// execStart returns the line of a systemd unit that sources the scripts, exports their variables, and runs a command.
//
// In POSIX mode, bash exits if a script includes a missing file or has a syntax error. The line sets
// --jvm-env-sourced by its variable, so that it also starts release 1.6.0 before an upgrade.
func execStart(dir string, scripts, command []string) string {
	var line strings.Builder
	fmt.Fprintf(&line, "set -a; ZOOCFGDIR=%s; ", quoteWord(dir))
	for _, script := range scripts {
		fmt.Fprintf(&line, ". %s; ", quoteWord(script))
	}
	line.WriteString("MW_SERVER_JVM_ENV_SOURCED=true; exec")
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
