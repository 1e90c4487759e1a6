package submit_test

import (
	"errors"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestSecretIsNotStoredBeforeAccessControl(t *testing.T) {
	t.Parallel()
	ids := task.Identities{task.RoleServer: {"x509:CN=mw-server"}}
	c, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{server(t)}, Identities: ids}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetSecret(t.Context(), "db", "hunter2"); !errors.Is(err, submit.ErrNoQueue) {
		t.Errorf("got %v, want ErrNoQueue", err)
	}
	if all, err := c.Secrets(t.Context()); err != nil || len(all) > 0 {
		t.Errorf("the secrets are %v, %v", all, err)
	}
}
