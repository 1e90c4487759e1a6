package seal

import (
	"crypto/ecdh"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestEncryptedEnvironmentIsBoundToItsTask(t *testing.T) {
	key, _ := ecdh.X25519().GenerateKey(nil)
	entries := []string{"TOKEN=hunter2", "EMPTY=", "BYTES=\xff\n"}
	spec := task.Spec{Argv: []string{"sh"}, Stdin: []byte("./train"), Owner: "ada", Dir: "/home/ada"}
	var err error
	if spec.EncryptedEnv, err = EncryptEnvironment(key.PublicKey().Bytes(), spec, entries); err != nil {
		t.Fatal(err)
	}
	retry := spec.Again("task-0000000001")
	retry.Name, retry.Timeout, retry.Needs, retry.Constraint, retry.Exclusive = "renamed", 1, task.Amounts{task.Memory: 1}, "ib", true
	if got, err := DecryptEnvironment(key.Bytes(), retry); err != nil || !slices.Equal(got, entries) {
		t.Errorf("a retry receives %q, %v", got, err)
	}
	child := spec
	child.Parent, child.Depth = "task-0000000001", 1
	if got, err := DecryptEnvironment(key.Bytes(), child); err != nil || !slices.Equal(got, entries) {
		t.Errorf("a task that another task has submitted receives %q, %v", got, err)
	}
	for name, change := range map[string]func(*task.Spec){
		"owner":      func(s *task.Spec) { s.Owner = "bob" },
		"command":    func(s *task.Spec) { s.Argv = []string{"env"} },
		"script":     func(s *task.Spec) { s.Stdin = []byte("env") },
		"directory":  func(s *task.Spec) { s.Dir = "/tmp" },
		"variables":  func(s *task.Spec) { s.Env = map[string]string{"LD_PRELOAD": "/tmp/x.so"} },
		"ciphertext": func(s *task.Spec) { s.EncryptedEnv = s.EncryptedEnv[:8] },
	} {
		copied := spec
		change(&copied)
		if _, err := DecryptEnvironment(key.Bytes(), copied); !errors.Is(err, ErrEnvironment) {
			t.Errorf("with another %s: %v", name, err)
		}
	}
	if _, err := EncryptEnvironment(key.PublicKey().Bytes(), spec, []string{"A=" + strings.Repeat("a", MaxEnvironment)}); err == nil {
		t.Error("an oversized environment was accepted")
	}
}
