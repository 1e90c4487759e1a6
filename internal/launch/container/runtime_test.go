package container

import (
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestArguments(t *testing.T) {
	o := Options{Image: "app:1", Memory: 16 << 20, GPUs: []string{"1", "3"}, Job: Job{Env: []string{"DB=hunter2"}}}
	for name, want := range map[string]string{Docker: `--memory-swap 33554432 --gpus "device=1,3"`, Podman: "--device nvidia.com/gpu=3", Apptainer: "docker://app:1 /.mw/bin/mw guard"} {
		r := Runtime{Name: name, init: []string{"/mw", "guard"}}
		args, err := r.arguments(&o, host{}, "c", "/c")
		if line := strings.Join(args, " "); err != nil || !strings.Contains(line, want) || strings.Contains(line, "hunter2") {
			t.Errorf("got %s, %v; want %s and no secret", line, err, want)
		}
		if _, err := r.arguments(&Options{Mounts: []Mount{{Path: "/a,source=/"}}}, host{}, "c", "/c"); err == nil {
			t.Errorf("%s: a path with a comma was accepted", name)
		}
	}
}

func TestDockerIsRefusedForOtherUsers(t *testing.T) {
	if _, err := Find(Docker, []string{"/mw"}, true, ""); err == nil || !strings.Contains(err.Error(), "--run-as") && !strings.Contains(err.Error(), "Linux") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestLimitsNeedACgroup(t *testing.T) {
	tests := []struct {
		runtime      string
		host         host
		cpus, memory bool
	}{
		{Docker, host{uid: 1000, cpus: 2}, true, true},
		{Podman, host{cpus: 2}, true, true},
		{Podman, host{uid: 1000, cpus: 2, session: true}, false, true},
		{Podman, host{uid: 1000, cpus: 2}, false, false},
		{Apptainer, host{cpus: 2}, false, false},
	}
	for _, tt := range tests {
		r := Runtime{Name: tt.runtime, init: []string{"/mw"}}
		args, err := r.arguments(&Options{CPUs: 8, Memory: 1}, tt.host, "c", "/c")
		line := strings.Join(args, " ")
		if err != nil || strings.Contains(line, "--cpus 2") != tt.cpus || strings.Contains(line, "--memory") != tt.memory {
			t.Errorf("%+v: got %s, %v", tt, line, err)
		}
	}
}

func TestContainerWithoutLimitIsCapped(t *testing.T) {
	for name, want := range map[string]bool{Docker: true, Podman: false, Apptainer: false} {
		r := Runtime{Name: name, init: []string{"/mw"}}
		args, err := r.arguments(&Options{MemoryCap: 999}, host{uid: 1000}, "c", "/c")
		if got := strings.Contains(strings.Join(args, " "), "--memory 999 --memory-swap=-1"); got != want || err != nil {
			t.Errorf("%s: got %q, %v", name, args, err)
		}
	}
}

func TestOtherAccountsGetNoClientSettings(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", "/private")
	t.Setenv("UNRELATED", "1")
	for _, as := range []*syscall.Credential{nil, {Uid: 12345}} {
		env := clientEnv(&Options{As: as})
		if slices.Contains(env, "DOCKER_CONFIG=/private") != (as == nil) || slices.Contains(env, "UNRELATED=1") {
			t.Errorf("the client of account %v has the wrong variables", as)
		}
	}
}
