package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestLongManual runs the commands in the manual. Each page has a script in
// testdata/manual with the page's base name. The scripts use these commands:
//
//	page FILE              select the page
//	instead OLD NEW        from here on, replace the address or directory OLD with NEW
//	queue [nfs]            start a new queue; with nfs, the commands need their directory on the workers
//	end                    stop all processes started so far
//	section HEADING        run the section's sh blocks, and table cells in a column "mw", in one shell
//	unrun HEADING REASON   mark a section that cannot run here; only its flags are checked
//
// A command must exit with 0, or with N if its line has a comment that contains "exits N". Servers,
// masters and workers run in the background until the script ends.
//
// TestInteropBedGuides runs the scripts of the guides again, with the condition [bed].
func TestLongManual(t *testing.T) {
	if runtime.GOOS == "darwin" {
		t.Skip("macOS's bash has no BASHPID")
	}
	params := scripts("testdata/manual")
	params.Cmds["page"] = func(ts *testscript.TestScript, _ bool, args []string) {
		ts.Setenv("PAGE", filepath.Join(repository(ts), args[0]))
		ts.Check(os.WriteFile(ts.MkAbs("prelude.sh"), []byte(prelude), 0o600))
		ts.Defer(func() { stopBackground(ts) })
	}
	params.Cmds["instead"] = instead
	params.Cmds["queue"] = func(ts *testscript.TestScript, _ bool, _ []string) {
		free(ts, false, []string{"MW_SERVERS"})
		ts.Check(bash(ts, "-c", "mw dev --listen $MW_SERVERS"))
	}
	params.Cmds["end"] = func(ts *testscript.TestScript, _ bool, _ []string) { stopBackground(ts) }
	params.Cmds["section"] = runSection
	params.Cmds["unrun"] = func(*testscript.TestScript, bool, []string) {}
	testscript.Run(t, params)
}

// repository returns the root of the repository. Scripts run in their own temporary directories.
func repository(ts *testscript.TestScript) string {
	here, err := os.Getwd()
	ts.Check(err)
	return filepath.Join(here, "..", "..")
}

// prelude is sourced before each section's commands. It runs long-lived commands in the background,
// records their process IDs, and records the lines that fail.
const prelude = `
unset BASH_ENV
set -o pipefail
mw() {
	case "$1 ${2:--}" in
	"dev -"* | "master -"* | "worker -"* | "autoscale -"* | "server -"*)
		if [ $BASHPID = $$ ]; then mw "$@" & return; fi
		: > "$WORK/pid.$BASHPID"
		exec mw "$@" >> "$WORK/roles.log" 2>&1 < /dev/null ;;
	"server status" | "server members") slowly mw "$@" ;;
	"top -"*) command mw "$@" --help > /dev/null ;; # there is no terminal
	*) command mw "$@" ;;
	esac
}
curl() { slowly curl --silent --fail "$@"; }
slowly() { # retry while the servers are starting
	for _ in {1..300}; do command "$@" && return; sleep 0.2; done
	command "$@"
}
kill() { # a process that the page kills is not an error
	rm -f "$WORK/pid.${!#}"
	command kill "$@"
}
trap 'echo "$LINENO $?" >> "$WORK/codes"' ERR
`

func bash(ts *testscript.TestScript, args ...string) error {
	return ts.Exec("env", append([]string{"BASH_ENV=" + ts.MkAbs("prelude.sh"), "bash"}, args...)...)
}

func runSection(ts *testscript.TestScript, _ bool, args []string) {
	code := sectionCode(ts, args)
	codes := ts.MkAbs("codes")
	ts.Check(os.WriteFile(ts.MkAbs("section.sh"), []byte(code), 0o600))
	ts.Check(os.WriteFile(codes, nil, 0o600))
	err := bash(ts, ts.MkAbs("section.sh"))
	failed, readErr := os.ReadFile(codes)
	ts.Check(readErr)
	if err != nil && len(failed) == 0 {
		ts.Fatalf("%s: %v", args[0], err) // a shell syntax error
	}
	if err := checkExitCodes(code, failed); err != nil {
		ts.Fatalf("%v; the roles logged:\n%s", err, rolesLog(ts))
	}
	if slices.ContainsFunc(backgroundPIDs(ts), hasExited) {
		ts.Fatalf("a server, master or worker exited:\n%s", rolesLog(ts))
	}
}

// instead implements the script command "instead OLD NEW".
func instead(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv("INSTEAD", ts.Getenv("INSTEAD")+args[0]+"\n"+args[1]+"\n")
}

// sectionCode returns the commands for "section HEADING", with the replacements of "instead".
func sectionCode(ts *testscript.TestScript, args []string) string {
	if len(args) != 1 {
		ts.Fatalf("usage: section HEADING")
	}
	code := sections(ts.ReadFile(ts.Getenv("PAGE")))[args[0]]
	if code == "" {
		ts.Fatalf("there is no section %q with commands", args[0])
	}
	if pairs := strings.Split(strings.TrimSuffix(ts.Getenv("INSTEAD"), "\n"), "\n"); len(pairs) > 1 {
		code = strings.NewReplacer(pairs...).Replace(code)
	}
	return code
}

// checkExitCodes compares the failures that the prelude's trap has recorded with the comments in the code.
func checkExitCodes(code string, failed []byte) error {
	for i, line := range strings.Split(code, "\n") {
		got, want := exitOf(i+1, failed), "0"
		if text := exitsWith.FindStringSubmatch(line); text != nil {
			want = text[1]
		}
		if got != want {
			return fmt.Errorf("%s\nexits %s, want %s", line, got, want)
		}
	}
	return nil
}

var exitsWith = regexp.MustCompile(`#.*\bexits (\d+)`)

// exitOf returns the exit code of the command on a line, as recorded by the prelude's trap.
func exitOf(line int, failed []byte) string {
	found := regexp.MustCompile(fmt.Sprintf(`(?m)^%d (\d+)$`, line)).FindSubmatch(failed)
	if found == nil {
		return "0"
	}
	return string(found[1])
}

var (
	betweenCells = regexp.MustCompile(`(?:^| )\| ?`)
	inCell       = regexp.MustCompile("^`([^`]*\\bmw [^`]*)`$")
)

// sections maps each heading of a page to the commands below it. Commands come from sh blocks and
// from table columns whose header is "mw".
func sections(page string) map[string]string {
	found := make(map[string]string)
	heading, fence, column := "", "", 0
	for line := range strings.Lines(page) {
		switch text := strings.TrimSpace(line); {
		case strings.HasPrefix(text, "```"):
			if fence != "" {
				text = ""
			}
			fence = text
		case fence == "```sh":
			found[heading] += line
		case fence == "" && strings.HasPrefix(text, "|"):
			cells := betweenCells.Split(text, -1)
			if column == 0 {
				column = max(slices.Index(cells, "mw"), 0)
			}
			if command := inCell.FindStringSubmatch(cells[min(column, len(cells)-1)]); command != nil {
				found[heading] += strings.ReplaceAll(command[1], `\|`, "|") + "\n"
			}
		case fence == "" && strings.HasPrefix(text, "#"):
			heading = strings.TrimSpace(strings.TrimLeft(text, "#"))
		case text == "":
			column = 0
		}
	}
	return found
}

// backgroundPIDs returns the process IDs of the background processes.
func backgroundPIDs(ts *testscript.TestScript) (pids []int) {
	files, err := filepath.Glob(ts.MkAbs("pid.*"))
	ts.Check(err)
	for _, file := range files {
		pid, err := strconv.Atoi(filepath.Ext(file)[1:])
		ts.Check(err)
		pids = append(pids, pid)
	}
	return pids
}

func rolesLog(ts *testscript.TestScript) string {
	text, _ := os.ReadFile(ts.MkAbs("roles.log"))
	return string(text)
}

// stopBackground kills the background processes and waits for them to exit.
func stopBackground(ts *testscript.TestScript) {
	pids := backgroundPIDs(ts)
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	for _, pid := range pids {
		for end := time.Now().Add(time.Minute); !hasExited(pid) && time.Now().Before(end); {
			<-time.After(5 * time.Millisecond)
		}
		_ = os.Remove(ts.MkAbs(fmt.Sprintf("pid.%d", pid)))
	}
}

// hasExited reports whether a process is gone or is a zombie. A process looks like a zombie as soon as its main
// thread has exited, but it holds its ports and locks until the other threads have exited too.
func hasExited(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // not every system has /proc
	isZombie := strings.Contains(string(status), "State:\tZ") && strings.Contains(string(status), "Threads:\t1\n")
	return syscall.Kill(pid, 0) != nil || isZombie
}

// Every section of the manual that has commands must appear in the page's script in
// testdata/manual.
func TestEveryCommandOfTheManualIsRunOrNamed(t *testing.T) {
	for _, page := range pages(t) {
		if page == readmePath {
			continue // TestInteropReadme runs its commands.
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		script, _ := os.ReadFile(scriptOf(page)) // a page without commands has no script
		for heading := range sections(string(text)) {
			quoted := "'" + strings.ReplaceAll(heading, "'", "''") + "'"
			if !regexp.MustCompile(`(?m)^(section|unrun) ` + regexp.QuoteMeta(quoted)).Match(script) {
				t.Errorf("%s: %s has no section or unrun line for %s", page, scriptOf(page), quoted)
			}
		}
	}
}

// A script must have the name of its page. TestInteropBedGuides finds the scripts by that name, so it would omit a script
// whose page has been renamed or merged.
func TestEveryManualScriptHasThePageOfItsName(t *testing.T) {
	hasPage := make(map[string]bool)
	for _, page := range pages(t) {
		hasPage[scriptOf(page)] = true
	}
	scripts, err := filepath.Glob(filepath.Join("testdata", "manual", "*.txt"))
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no scripts found: %v", err)
	}
	for _, script := range scripts {
		if !hasPage[script] {
			t.Errorf("no page has the name of %s: merge the script into the script of the page that has its examples", script)
		}
	}
}

// scriptOf returns the path of a page's script.
func scriptOf(page string) string {
	name := strings.TrimSuffix(strings.ToLower(filepath.Base(page)), ".md")
	if dir := filepath.Base(filepath.Dir(page)); name == "readme" {
		name = dir // deploy/README.md and docs/README.md
	}
	return filepath.Join("testdata", "manual", name+".txt")
}
