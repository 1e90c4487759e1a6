package connect

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestNewCAKeepsALinkedLogin(t *testing.T) {
	hosts, link := filepath.Join(t.TempDir(), "admin-login.json"), filepath.Join(t.TempDir(), "login.json")
	login := Login{URL: "https://127.0.0.1:1", Token: "first", CA: "old"}
	if err := errors.Join(login.Save(hosts), os.Symlink(hosts, link)); err != nil {
		t.Fatal(err)
	}
	replaceCA(link, login, "new")
	if got, err := ReadLogin(link); got.CA != "new" || got.Token != "first" {
		t.Errorf("after the rotation, the login is %+v (%v)", got, err)
	}

	login.Token = "second" // The server has joined again.
	if err := login.Save(hosts); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadLogin(link); got.Token != "second" {
		t.Errorf("after the join, the login is %+v (%v)", got, err)
	}
}
