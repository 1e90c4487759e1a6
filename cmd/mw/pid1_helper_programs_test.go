package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
)

// container is a test program that runs its arguments as PID 1 of a new PID namespace. SIGINT kills
// everything in the namespace.
func container() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	cmd := inContainer(os.Args[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	go func() {
		<-signals
		_ = cmd.Process.Kill()
	}()
	_ = cmd.Wait()
	os.Exit(cmd.ProcessState.ExitCode() & 0xff)
}

func inContainer(argv ...string) *exec.Cmd {
	return exec.Command("unshare", append([]string{"--pid", "--fork", "--mount-proc", "--kill-child"}, argv...)...)
}

// startChildren is a test program, which the script pid1.txt runs as PID 1. It checks that the
// orphan reaper does not consume the exit statuses of the program's own children.
func startChildren() {
	exitAfter(func() int {
		for range 100 {
			cmd := exec.Command("sh", "-c", "exit 3")
			_ = cmd.Run()
			if cmd.ProcessState.ExitCode() != 3 {
				fmt.Println("a child ended with", cmd.ProcessState)
				return 1
			}
		}
		return 0
	})
}
