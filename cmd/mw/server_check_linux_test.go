package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// The command in the upgrade notes must see a running server's arguments, environment and directory.
func TestUpgradeNotesCheckARunningServer(t *testing.T) {
	notes, err := os.ReadFile("../../docs/operations/upgrades/1.7.md")
	if err != nil {
		t.Fatal(err)
	}
	program, err := exec.LookPath("mw")
	if err != nil {
		t.Fatal(err)
	}
	dir, addr := t.TempDir(), reference.FreeAddr(t)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const config = "dataDir=data\nclientPort=2181\nadmin.enableServer=false\n"
	write("zoo.cfg", config)
	server := exec.Command(program, "server", "--config", "zoo.cfg", "--listen", addr, "--set", "ssl.keyStore.location=")
	server.Dir, server.Env = dir, append(os.Environ(), "JVMFLAGS=-Dzookeeper.admin.forceHttps=true")
	stdout, err := server.StdoutPipe()
	if err := cmp.Or(err, server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Process.Kill(); server.Wait() })
	if _, err := stdout.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the server has not started: %v", err)
	}

	command := regexp.MustCompile("(?s)sudo -u zookeeper (bash -c 'mapfile.*?)\n```").FindStringSubmatch(string(notes))[1]
	command = strings.NewReplacer("$(systemctl show -P MainPID mw-server)", strconv.Itoa(server.Process.Pid), "/tmp/new/mw", program).Replace(command)
	check := func(wantOK bool, wantLines ...string) {
		t.Helper()
		output, err := exec.Command("sh", "-c", command).CombinedOutput()
		if (err == nil) != wantOK {
			t.Errorf("got %v:\n%s", err, output)
		}
		for _, want := range wantLines {
			if !regexp.MustCompile("(?m)^" + want).Match(output) {
				t.Errorf("no line matches %s:\n%s", want, output)
			}
		}
	}
	check(true, "the server accepts this configuration")

	write("zoo.cfg", config+"admin.enableServer=true\naudit.enable=true\n")
	check(false, "mw: JVM flags: zookeeper.admin.forceHttps=true cannot be enforced", "mw: zoo.cfg:5: audit.enable=true cannot be enforced")

	write("java.env", ". ./other.env")
	check(false, "mw: .*java.env:1: this is not a plain assignment", "mw: hint: .* ExecStart=.* server --config zoo.cfg --listen "+addr+" --set ssl.keyStore.location='$")
}
