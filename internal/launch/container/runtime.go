package container

import (
	"crypto/rand"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// The supported runtimes, and the two other choices that [Find] accepts.
const (
	Podman    = "podman"
	Apptainer = "apptainer"
	Docker    = "docker"

	Auto = "auto" // the first runtime that is installed
	None = "none"
)

// Paths inside the container.
const (
	initPath    = "/.mw/bin/mw"
	controlPath = "/.mw/control"
)

// initMemory is added to a container's memory limit, to leave all of the request to the command.
const initMemory = 16 << 20

// A Runtime starts containers. It is safe for concurrent use.
type Runtime struct {
	Name string

	path string   // the client's executable
	init []string // the command line of a program that calls RunInit
	dir  string   // holds one control directory per container

	hasWorked atomic.Bool // a container has started

	prefix  string     // starts the name of each container; unique to this Runtime
	mu      sync.Mutex // protects janitor
	janitor io.Closer  // the stdin of the janitor process, or nil if it is not running

	janitorPID int // guarded by mu
}

// Find returns the chosen runtime, or nil if the choice is [None] or empty. It searches the PATH
// and runs nothing. With [Auto], the result is nil if no runtime is usable.
//
// The init parameter is the command line of a program that calls [RunInit]. The otherUsers
// parameter is true if commands run as other accounts. The runtime keeps its state in dir.
func Find(choice string, init []string, otherUsers bool, dir string) (*Runtime, error) {
	switch choice {
	case "", None:
		return nil, nil
	case Auto:
		for _, name := range []string{Podman, Apptainer, Docker} {
			if r, err := Find(name, init, otherUsers, dir); err == nil {
				return r, nil
			}
		}
		return nil, nil
	case Podman, Apptainer, Docker:
	default:
		return nil, fmt.Errorf("got %.40q, want auto, podman, apptainer, docker or none", choice)
	}
	switch {
	case runtime.GOOS != "linux":
		return nil, errors.New("containers are only supported on Linux")
	case len(init) == 0:
		return nil, errors.New("a worker that runs only handlers cannot run containers")
	case choice == Docker && otherUsers:
		return nil, errors.New("docker cannot be combined with --run-as or --run-as-owner, because its daemon runs as root; use podman or apptainer")
	}
	path, err := exec.LookPath(choice)
	if err != nil {
		return nil, fmt.Errorf("%s is not installed, or not in the PATH", choice)
	}
	if err := checkStatic(init[0]); err != nil {
		return nil, err
	}
	return &Runtime{Name: choice, path: path, init: init, dir: dir, prefix: "mw-" + randomWord() + "-"}, nil
}

func randomWord() string { return strings.ToLower(rand.Text()[:12]) }

// checkStatic returns an error unless the program can run in any image.
func checkStatic(program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return err
	}
	defer f.Close()
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return fmt.Errorf("%s runs inside each container, so it must be linked statically; build it with CGO_ENABLED=0", program)
	}
	return nil
}

// Options describes a container.
type Options struct {
	Image  string
	Job    Job
	Mounts []Mount

	CPUs   int64 // 0 means no limit
	Memory int64 // in bytes; 0 means no limit

	// MemoryCap protects the host from a container without Memory, if the runtime moves it out of the client's cgroup.
	// The container may still use swap. 0 means no cap.
	MemoryCap int64

	GPUs []string // device indexes or UUIDs
	AMD  bool     // the GPUs are from AMD instead of NVIDIA

	As  *syscall.Credential // the account that runs the client; nil for this process's user
	Env []string            // that account's environment
}

// A Mount makes a file or directory of the host available at the same path in the container.
type Mount struct {
	Path     string
	ReadOnly bool
}

// A host holds the facts about the machine and the account that determine a client's arguments.
type host struct {
	name     string // the user's name, if known
	uid, gid int
	groups   []int
	cpus     int
	session  bool // the account has a systemd user session, which provides a memory cgroup
}

func hostFor(as *syscall.Credential, env []string) host {
	h := host{uid: os.Geteuid(), gid: os.Getegid(), cpus: runtime.NumCPU()}
	if as == nil {
		h.groups, _ = os.Getgroups()
		if u, err := user.Current(); err == nil {
			h.name = u.Username
		}
	} else {
		h.uid, h.gid = int(as.Uid), int(as.Gid)
	}
	for _, entry := range env {
		if dir, ok := strings.CutPrefix(entry, "XDG_RUNTIME_DIR="); ok {
			_, err := os.Stat(filepath.Join(dir, "bus"))
			h.session = err == nil
		}
	}
	return h
}

// clientVariables holds the prefixes of the variables that configure a runtime.
var clientVariables = []string{
	"DOCKER_", "CONTAINER_", "CONTAINERS_", "APPTAINER_", "REGISTRY_AUTH_FILE=", "XDG_", "DBUS_SESSION_BUS_ADDRESS=",
	"HTTP_PROXY=", "HTTPS_PROXY=", "NO_PROXY=", "SSL_CERT_",
}

// clientEnv returns the client's environment. Another account gets none of this process's settings,
// which may hold credentials.
func clientEnv(o *Options) []string {
	env := slices.Clone(o.Env)
	if o.As != nil {
		dir := "/run/user/" + strconv.Itoa(int(o.As.Uid))
		if _, err := os.Stat(dir); err == nil {
			env = append(env, "XDG_RUNTIME_DIR="+dir)
		}
		return env
	}
	for _, entry := range os.Environ() {
		if slices.ContainsFunc(clientVariables, func(prefix string) bool { return strings.HasPrefix(strings.ToUpper(entry), prefix) }) {
			env = append(env, entry)
		}
	}
	return env
}

// isPrivileged reports whether the runtime may create any cgroup.
func (r *Runtime) isPrivileged(h host) bool {
	return r.Name == Docker || r.Name == Podman && h.uid == 0
}

// limitsMemory reports whether the runtime can enforce a memory limit. Otherwise the container stays
// in the client's cgroup.
func (r *Runtime) limitsMemory(h host) bool {
	return r.isPrivileged(h) || r.Name == Podman && h.session
}

// arguments returns the client's command line.
func (r *Runtime) arguments(o *Options, h host, name, control string) ([]string, error) {
	mounts, err := mountArguments(r.init[0], control, o.Mounts)
	if err != nil {
		return nil, err
	}
	role := controlPath
	if r.Name == Docker {
		role = identity{Name: h.name, UID: h.uid, GID: h.gid, Groups: h.groups}.initValue()
	}
	common := append(mounts, "--env", initVariable+"="+role)
	if r.Name == Apptainer {
		image := o.Image
		if !filepath.IsAbs(image) {
			image = "docker://" + image
		}
		own := []string{r.Name, "--quiet", "exec", "--pid", "--no-init", "--cleanenv", "--no-home", "--pwd", "/"}
		return slices.Concat(own, r.gpuArguments(o), common, []string{image, initPath}, r.init[1:]), nil
	}
	// The runtime's log would store the output before the guard has masked its secrets.
	own := []string{r.Name, "run", "--rm", "--name", name, "--log-driver", "none", "--network", "host", "--ipc", "host",
		"--security-opt", "label=disable", "--workdir", "/", "--entrypoint", initPath}
	if r.Name == Podman { // Without privileges, the container's root is the client's user.
		own = append(own, "--quiet", "--http-proxy=false", "--user", "0:0")
	} else { // Only init may run as root, so the image's health check is turned off; see identity.
		own = append(own, "--security-opt", "no-new-privileges", "--user", "0:0", "--no-healthcheck")
		if h.uid != 0 {
			own = append(own, "--cap-drop=ALL", "--cap-add=CHOWN", "--cap-add=DAC_OVERRIDE", "--cap-add=SETGID", "--cap-add=SETUID")
		}
	}
	if o.CPUs > 0 && r.isPrivileged(h) { // Docker rejects more CPUs than the machine has.
		own = append(own, "--cpus", strconv.FormatInt(min(o.CPUs, int64(h.cpus)), 10))
	}
	if o.Memory > 0 && r.limitsMemory(h) {
		limit := strconv.FormatInt(o.Memory+initMemory, 10)
		own = append(own, "--memory", limit, "--memory-swap", limit)
	} else if o.MemoryCap > 0 && r.isPrivileged(h) {
		own = append(own, "--memory", strconv.FormatInt(o.MemoryCap, 10), "--memory-swap=-1")
	}
	return slices.Concat(own, r.gpuArguments(o), common, []string{o.Image}, r.init[1:]), nil
}

func mountArguments(init, control string, mounts []Mount) (args []string, err error) {
	add := func(source, destination string, readOnly bool) {
		if strings.ContainsAny(source, ",:\"\r\n") { // These characters could add options to the mount.
			err = fmt.Errorf("cannot mount %q in a container: the path contains a comma, colon, quote or line break", source)
		}
		mount := "type=bind,source=" + source + ",destination=" + destination
		if readOnly {
			mount += ",ro"
		}
		args = append(args, "--mount", mount)
	}
	add(init, initPath, true)
	add(control, controlPath, true)
	for _, m := range mounts {
		if m.Path != "" {
			add(m.Path, m.Path, m.ReadOnly)
		}
	}
	return args, err
}

func (r *Runtime) gpuArguments(o *Options) (args []string) {
	switch {
	case len(o.GPUs) == 0:
	case r.Name == Apptainer && o.AMD:
		args = []string{"--rocm"}
	case r.Name == Apptainer:
		args = []string{"--nv"}
	case o.AMD:
		args = []string{"--device", "/dev/kfd", "--device", "/dev/dri"}
	case r.Name == Docker: // The value is a CSV record, so the quotes are part of it.
		args = []string{"--gpus", `"device=` + strings.Join(o.GPUs, ",") + `"`}
	default:
		for _, id := range o.GPUs {
			args = append(args, "--device", "nvidia.com/gpu="+id)
		}
	}
	return args
}

// gpuVariables returns the variables that replace those of the host. Podman and Docker expose only
// the task's NVIDIA GPUs, and CUDA numbers the exposed GPUs from 0.
func (r *Runtime) gpuVariables(o *Options) []string {
	if len(o.GPUs) == 0 || o.AMD || r.Name == Apptainer {
		return nil
	}
	indexes := make([]string, len(o.GPUs))
	for i := range indexes {
		indexes[i] = strconv.Itoa(i)
	}
	return []string{"CUDA_VISIBLE_DEVICES=" + strings.Join(indexes, ",")}
}

// removeArguments returns the command line that deletes a container, or nil if the runtime keeps no
// record of its containers.
func (r *Runtime) removeArguments(name string) []string {
	switch r.Name {
	case Podman:
		return []string{r.path, "rm", "--force", "--volumes", "--ignore", "--time", "0", name}
	case Docker:
		return []string{r.path, "rm", "--force", "--volumes", name}
	}
	return nil
}
