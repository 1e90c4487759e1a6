package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// toy implements the demo's service and its hook commands. The service is active while it holds the
// shared resource, and it receives commands on a Unix socket.
//
//	failover service DIR RESOURCE    run the service, with its socket and PID file in DIR
//	failover send DIR COMMAND N      send check, active or standby with fencing token N
//	failover fence DIR RESOURCE N    ensure that the service is not active with a token below N
func toy(ctx context.Context, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "service":
		return serve(ctx, args[1], &resource{dir: args[2]})
	case len(args) == 4 && args[0] == "send":
		return send(args[1], args[2]+" "+args[3])
	case len(args) == 4 && args[0] == "fence":
		n, err := strconv.ParseInt(args[3], 10, 64)
		if err != nil {
			return err
		}
		return fence(args[1], &resource{dir: args[2]}, n)
	}
	return fmt.Errorf("unknown demo command %q", args)
}

// serve executes commands from the socket until ctx is done.
func serve(ctx context.Context, dir string, r *resource) error {
	socket := filepath.Join(dir, "socket")
	_ = os.Remove(socket)
	ln, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	if err := os.WriteFile(filepath.Join(dir, "pid"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		return err
	}
	for {
		conn, err := ln.Accept()
		if err != nil {
			return err
		}
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		line, _ := bufio.NewReader(conn).ReadString('\n')
		answer := "ok"
		if err := execute(r, filepath.Base(dir), line); err != nil {
			answer = err.Error()
		}
		fmt.Fprintln(conn, answer)
		conn.Close()
	}
}

// execute runs one command, unless its fencing token is stale.
func execute(r *resource, name, line string) error {
	var command string
	var n int64
	if _, err := fmt.Sscan(line, &command, &n); err != nil {
		return err
	}
	switch command {
	case "active":
		return r.use(name, n)
	case "standby":
		return r.leave(n)
	case "check": // with token 0, this command only checks that the service is alive
		if n != 0 && n != r.token {
			return fmt.Errorf("not active with %d", n)
		}
		return nil
	}
	return fmt.Errorf("unknown command %q", command)
}

// send sends a command to the service and waits up to a second for the reply.
func send(dir, command string) error {
	conn, err := net.DialTimeout("unix", filepath.Join(dir, "socket"), time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprintln(conn, command)
	answer, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && answer != "ok\n" {
		err = errors.New(strings.TrimSpace(answer))
	}
	return err
}

// fence ensures that a node's service is not active. It first makes the resource reject tokens
// below n, so that delayed commands have no effect. It then asks the service to release the
// resource, and kills the service if that fails. Across machines, you would use ssh or a power
// switch.
func fence(dir string, r *resource, n int64) error {
	if err := r.promise(n); err != nil {
		return err
	}
	if send(dir, fmt.Sprintf("standby %d", n)) == nil {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(dir, "pid"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the service has never run
	}
	pid, bad := strconv.Atoi(string(text))
	if err := errors.Join(err, bad); err != nil {
		return err
	}
	for end := time.Now().Add(hookTimeout / 2); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if errors.Is(syscall.Kill(pid, syscall.SIGKILL), syscall.ESRCH) {
			return nil // the service is dead, so its lock is released
		}
	}
	return fmt.Errorf("process %d survived SIGKILL", pid)
}
