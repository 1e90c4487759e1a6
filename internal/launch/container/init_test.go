package container

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestRegisterKeepsTheImagesUsers(t *testing.T) {
	const root, ann = "root:x:0:0::/root:/bin/sh", "ann:x:1000:50::/.mw/home:/bin/sh\n"
	for _, tt := range []struct{ about, passwd, added, name, home string }{
		{"no file", "", ann, "ann", homePath},
		{"no final newline", root, "\n" + ann, "ann", homePath},
		{"ID exists", "node:x:1000:1000::/home/node:/bin/sh\r\n", "", "node", "/home/node"},
		{"name is taken", "ann:x:7:7::/:/bin/sh\n", "mw1000" + ann[3:], "mw1000", homePath},
	} {
		etc := t.TempDir()
		if tt.passwd != "" {
			if err := os.WriteFile(etc+"/passwd", []byte(tt.passwd), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		name, home := identity{Name: "ann", UID: 1000, GID: 50}.register(etc)
		passwd, _ := os.ReadFile(etc + "/passwd")
		group, _ := os.ReadFile(etc + "/group")
		if name != tt.name || home != tt.home || string(passwd) != tt.passwd+tt.added || string(group) != "ann:x:50:\n" {
			t.Errorf("%s: name %q, home %q, passwd %q, group %q", tt.about, name, home, passwd, group)
		}
	}
}

func TestRegisterFollowsNoLinks(t *testing.T) {
	image, host := t.TempDir(), t.TempDir()
	for link, target := range map[string]string{"/etc": host, "/passwd": host + "/passwd"} {
		if err := os.Symlink(target, image+link); err != nil {
			t.Fatal(err)
		}
	}
	identity{}.register(image)
	identity{}.register(image + "/etc")
	if err := (identity{}).createHome(image + "/etc/home"); err == nil {
		t.Error("created a home behind a link")
	}
	if files, _ := os.ReadDir(host); len(files) > 0 {
		t.Errorf("created %v outside the image", files)
	}
}

func TestExistingHomeKeepsItsOwner(t *testing.T) {
	home := t.TempDir()
	err := identity{UID: os.Geteuid() + 1}.createHome(home)
	var stat syscall.Stat_t
	if err != nil || syscall.Stat(home, &stat) != nil || int(stat.Uid) != os.Geteuid() {
		t.Errorf("owner %d, error %v", stat.Uid, err)
	}
}

func TestChooseHome(t *testing.T) {
	dir := t.TempDir()
	if got := chooseHome("", "/", dir+"/missing", dir); got != dir {
		t.Errorf("got %s, want %s", got, dir)
	}
	if got := chooseHome("/"); got != homePath {
		t.Errorf("got %s, want %s", got, homePath)
	}
}

func TestDockerPassesTheAccountToInit(t *testing.T) {
	r := Runtime{Name: Docker, init: []string{"/mw", "guard"}}
	args, err := r.arguments(&Options{Image: "app"}, host{name: "ann", uid: 1000, gid: 50, groups: []int{9}}, "c", "/c")
	for _, want := range []string{`{"Name":"ann","UID":1000,"GID":50,"Groups":[9]}`, "--no-healthcheck", "--cap-drop=ALL", "no-new-privileges"} {
		if line := strings.Join(args, " "); err != nil || !strings.Contains(line, want) {
			t.Errorf("got %s, %v; want %s", line, err, want)
		}
	}
}

func TestMissingDirectoryIsNamed(t *testing.T) {
	dir := t.TempDir() + "/app"
	if r := run(&request{Job: Job{Dir: dir}}, nil, nil, nil); !r.NoDir || !strings.Contains(r.StartError, dir) {
		t.Errorf("got %+v", r)
	}
}
