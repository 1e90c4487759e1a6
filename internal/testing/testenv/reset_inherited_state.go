// Package testenv makes tests independent of how the test binary was started.
//
// Call [Reset] from TestMain in every package whose tests start processes or read MW_ variables.
package testenv

import (
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
)

// marker is the environment variable that records that [Reset] has run. If a test starts another
// test binary, that binary inherits the marker, and so keeps the variables and signal dispositions
// that the test gave it.
const marker = "TESTENV_RESET"

// Reset removes inherited state that would change how mw behaves:
//
//   - Ignored signals. nohup ignores SIGHUP, and a shell ignores SIGINT for a background job. Child
//     processes would inherit that, and a test that sends them the signal would fail.
//   - MW_ variables, which configure the developer's own cluster. MW_INTEROP, MW_KEEP_LOGS and
//     MW_TEST_* configure the tests and are kept.
//   - AWS_ and MINIO_ variables. The S3 client gets no credentials file and no instance role either,
//     so a test neither uses the developer's account nor contacts a cloud's metadata service.
//   - The user name. MW_USER is set to an invalid name, so that tasks have no owner.
//   - The umask.
//
// Reset does nothing in a process that was started by a test.
func Reset() {
	if !startedByGoTest() || os.Getenv(marker) != "" {
		return
	}
	os.Setenv(marker, "1")
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		forTests := name == "MW_INTEROP" || name == "MW_KEEP_LOGS" || strings.HasPrefix(name, "MW_TEST_")
		if strings.HasPrefix(name, "MW_") && !forTests || strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "MINIO_") {
			os.Unsetenv(name)
		}
	}
	for name, value := range NoCloudCredentials() {
		os.Setenv(name, value)
	}
	os.Setenv("MW_USER", "-")
	syscall.Umask(0o022)

	// Catch the signals instead of ignoring them: a child process inherits an ignored signal, but
	// resets a caught signal to its default action. The channel is never read, so the signals have
	// no effect on this process.
	discard := make(chan os.Signal, 1)
	for _, sig := range ignoredSignals() {
		signal.Notify(discard, sig)
	}
}

// NoCloudCredentials returns the variables that limit the S3 client to keys from the environment. A
// test that builds a process's environment from scratch must add them.
func NoCloudCredentials() map[string]string {
	return map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_CONFIG_FILE": os.DevNull}
}

// startedByGoTest reports whether the first argument is a flag of package testing. A test binary
// that acts as mw or as a helper program gets other arguments.
func startedByGoTest() bool {
	return len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "-test.")
}

// ignoredSignals returns the terminal and job control signals that this process ignores.
// signal.Ignored misses inherited job control signals, so on Linux the kernel's mask is also read.
func ignoredSignals() (ignored []os.Signal) {
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "\nSigIgn:\t")
	hex, _, _ := strings.Cut(rest, "\n")
	mask, _ := strconv.ParseUint(hex, 16, 64)

	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU} {
		if signal.Ignored(sig) || mask&(1<<(sig-1)) != 0 {
			ignored = append(ignored, sig)
		}
	}
	return ignored
}
