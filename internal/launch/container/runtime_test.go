package container

import (
	"strings"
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
