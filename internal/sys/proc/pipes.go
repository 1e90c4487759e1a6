package proc

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// openBreakingPipes opens the pipes between the processes whose writer survives SIGTERM and whose readers
// do not. Without a new reader, the program in "program | tee log" would die of SIGPIPE as soon as its
// cleanup printed a message.
func openBreakingPipes(list []Process) (pipes []*os.File) {
	written := make(map[string]bool) // by pipe name
	for _, p := range list {
		if p.Survives(syscall.SIGTERM) {
			written[pipeName(procPath(p.PID, "fd/1"))] = true
			written[pipeName(procPath(p.PID, "fd/2"))] = true
		}
	}
	if delete(written, ""); len(written) == 0 {
		return nil
	}
	paths, keepsReader := make(map[string]string), make(map[string]bool)
	for _, p := range list {
		for name, path := range readEnds(p.PID) {
			paths[name] = path
			keepsReader[name] = keepsReader[name] || p.Survives(syscall.SIGTERM)
		}
	}
	for name, path := range paths {
		if !written[name] || keepsReader[name] {
			continue
		}
		if pipe := openPipe(path, name); pipe != nil {
			pipes = append(pipes, pipe)
		}
	}
	return pipes
}

// pipeName returns a name such as "pipe:[123]" for a descriptor in /proc, or "" if it is not a pipe.
func pipeName(path string) string {
	if name, _ := os.Readlink(path); strings.HasPrefix(name, "pipe:") {
		return name
	}
	return ""
}

// readEnds maps the names of the pipes that a process reads to its descriptors in /proc.
func readEnds(pid int) map[string]string {
	const readable = 0o400
	ends := make(map[string]string)
	descriptors, _ := os.ReadDir(procPath(pid, "fd"))
	for _, d := range descriptors {
		path := procPath(pid, "fd/"+d.Name())
		if name := pipeName(path); name != "" {
			if info, err := d.Info(); err == nil && info.Mode()&readable != 0 {
				ends[name] = path
			}
		}
	}
	return ends
}

// openPipe opens a descriptor in /proc. It returns nil unless the descriptor is still the named pipe.
func openPipe(path, name string) *os.File {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	if pipeName("/proc/self/fd/"+strconv.Itoa(fd)) != name {
		_ = syscall.Close(fd)
		return nil
	}
	return os.NewFile(uintptr(fd), name)
}
