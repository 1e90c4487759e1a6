package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/launch/passenv"
)

// Agent is the name of the process that runs [Host.RunAgent] under systemd.
const Agent = "agent"

// supportFiles adapt the rest of the system to the units.
var supportFiles = []struct {
	path string
	text []byte
	mode os.FileMode
}{
	{"/etc/systemd/system-generators/mw-mounts", MountsGenerator, 0o755},
	{"/etc/needrestart/conf.d/mw-cluster.conf", NeedrestartConfig, 0o644},
}

// Units installs a host's processes as systemd units.
type Units struct {
	Host    *Host
	Program string // the path of mw
	Dir     string // normally /etc/systemd/system

	PassEnv []string // the patterns of the worker's --pass-env

	Progress func(message string) // reports the steps that take time
}

func (u Units) path(process string) string { return filepath.Join(u.Dir, UnitName(process)) }

func (u Units) processes() []string { return append([]string{Agent}, u.Host.Processes()...) }

func (u Units) isGenerated(process string) bool {
	text, _ := os.ReadFile(u.path(process))
	return bytes.HasPrefix(text, []byte(HostHeader))
}

// Check returns an error if the units cannot be installed without replacing an operator's units.
func (u Units) Check(ctx context.Context) error {
	for _, path := range []string{u.Program, u.Host.Dir} {
		if strings.ContainsAny(path, "\"'\\%$*?[\n") {
			return fmt.Errorf("the path %q has characters that are special to systemd; choose another path", path)
		}
	}
	for _, process := range u.processes() {
		if _, err := os.Lstat(u.path(process)); err == nil && !u.isGenerated(process) {
			return fmt.Errorf(`%s was not created by "mw cluster"; remove it first`, u.path(process))
		}
	}
	if err := systemctl(ctx, "daemon-reload"); err != nil {
		return fmt.Errorf("%w; without --systemd, the host runs in the foreground", err)
	}
	return nil
}

// Install writes, enables and starts the units. It restarts or reloads a running process only if its
// settings or program have changed. Among the given variables, the units receive the settings, the S3 credentials
// and those that PassEnv names. If a process cannot start, the earlier variables and worker flags stay in effect.
func (u Units) Install(ctx context.Context, environ []string) error {
	earlier, err := u.checkpoint()
	if err != nil {
		return err
	}
	if err := u.keepStartedUnit(ctx); err != nil {
		return err
	}
	if err := u.saveEnvironment(environ); err != nil {
		return err
	}
	if u.Host.NoWorker && u.isGenerated("worker") {
		stop := u.reportDrain()
		err := u.remove(ctx, "worker")
		stop()
		if err != nil {
			return err
		}
	}
	names, err := u.write()
	if err != nil {
		return err
	}
	if err := systemctl(ctx, append([]string{"reenable"}, names...)...); err != nil { // also reloads the units
		return err
	}
	if err := u.apply(ctx, earlier); err != nil {
		return err
	}
	// A process that was kept or reloaded may want units that an earlier release lacked, such as mw-mounts.target.
	return systemctl(ctx, append([]string{"start", "--no-block"}, names...)...)
}

// write writes the units and the support files, and returns the units' names.
func (u Units) write() (names []string, err error) {
	for _, file := range supportFiles {
		if err := os.MkdirAll(filepath.Dir(file.path), 0o755); err != nil {
			return nil, err
		}
		if err := WriteFile(file.path, file.text, file.mode); err != nil {
			return nil, err
		}
	}
	paths := &UnitHost{Dir: u.Host.Dir, Environment: u.Host.Path(environmentFile)}
	for _, process := range u.processes() {
		text, err := Unit{Process: process, Program: u.Program, After: names, Host: paths}.Text()
		if err != nil {
			return nil, err
		}
		if err := WriteFile(u.path(process), text, 0o644); err != nil {
			return nil, err
		}
		names = append(names, UnitName(process))
	}
	return names, nil
}

// saveEnvironment adds variables to the units' environment file. It keeps the variables of earlier calls.
func (u Units) saveEnvironment(environ []string) error {
	path := u.Host.Path(environmentFile)
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	lines := strings.FieldsFunc(string(old), func(r rune) bool { return r == '\n' })
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)
	// "*" would store the caller's login session, and every later session would restart the host.
	patterns := slices.DeleteFunc(slices.Clone(u.PassEnv), func(pattern string) bool { return strings.Trim(pattern, "*") == "" })
	passed := passenv.Select(patterns, environ)
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		prefix, _, _ := strings.Cut(name, "_")
		isSetting := slices.Contains([]string{"MW", "AWS", "MINIO"}, prefix) && !selectsCluster(name)
		if !isSetting && !slices.Contains(passed, variable) {
			continue
		}
		if strings.Contains(value, "\n") {
			return fmt.Errorf("the variable %s has several lines; set it in /etc/mw/mw.env instead", name)
		}
		line := name + `="` + escaper.Replace(value) + `"`
		if at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+"=") }); at >= 0 {
			lines[at] = line // Another order would count as a change of the settings.
		} else {
			lines = append(lines, line)
		}
	}
	return WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// Uninstall stops and deletes the units of a removed host, and calls [Host.Forget]. The agent calls it,
// so the agent's own unit is stopped last and without waiting.
func (u Units) Uninstall(ctx context.Context) error {
	for _, process := range slices.Backward(u.Host.Processes()) {
		if !u.isGenerated(process) { // An interrupted call has removed the unit.
			continue
		}
		if err := u.remove(ctx, process); err != nil {
			return err
		}
	}
	for _, file := range supportFiles {
		if err := os.RemoveAll(file.path); err != nil {
			return err
		}
	}
	return errors.Join(
		u.Host.Forget(),
		systemctl(ctx, "disable", UnitName(Agent)),
		os.Remove(u.path(Agent)),
		systemctl(ctx, "stop", "--no-block", UnitName(Agent)),
	)
}

func (u Units) remove(ctx context.Context, process string) error {
	if err := systemctl(ctx, "disable", "--now", UnitName(process)); err != nil {
		return err
	}
	return os.Remove(u.path(process))
}

func systemctl(ctx context.Context, args ...string) error {
	if output, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", args[0], err, bytes.TrimSpace(output))
	}
	return nil
}

// unitProperty returns a property of a process's unit, or the empty string if systemd does not answer.
func unitProperty(ctx context.Context, process, name string) string {
	output, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property="+name, UnitName(process)).Output()
	return string(bytes.TrimSpace(output))
}
