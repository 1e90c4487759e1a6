package access

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// Server IDs must be stable, because a server with a new ID could not use its data directory.
func TestServersKeepTheirNumbers(t *testing.T) {
	a, err := New("zk1:2181,zk2:2181,zk3:2181", X509)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ servers, want string }{
		{"zk1:2181,zk2:2181,zk3:2181/mw", "1=zk1:2181,2=zk2:2181,3=zk3:2181"},
		{"zk3:2181,zk1:2181", "1=zk1:2181,2=zk2:2181,3=zk3:2181"},
		{"zk1:2181,zk4:2181,zk3:2181", "1=zk1:2181,2=zk2:2181,3=zk3:2181,4=zk4:2181"},
		{"zk1:2200,zk2:2200,zk2:2300", "1=zk1:2200,2=zk2:2200,3=zk3:2181,4=zk4:2181,5=zk2:2300"},
	} {
		a.Servers = tt.servers
		text, err := a.Encode() // round-trip through the saved form
		if err == nil {
			a, err = parseAuthority(text)
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err = a.Issue(Request{Role: task.RoleServer, Name: "zk1", Until: time.Now().Add(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		f, err := Parse("zk1.access", text)
		if got := formatMembers(f.Members); err != nil || got != tt.want {
			t.Errorf("%s: %s, %v; want %s", tt.servers, got, err, tt.want)
		}
	}
}

func TestMemberIDsAreReusedWhenExhausted(t *testing.T) {
	known := []Member{{1, "zk1"}, {2, "zk2"}, {255, "zk255"}}
	got, err := Number(known, []string{"zk2", "new1", "new2"})
	if want := "2=zk2,1=new1,3=new2"; err != nil || formatMembers(got) != want {
		t.Errorf("%s, %v; want %s", formatMembers(got), err, want)
	}
	if _, err := Number(nil, strings.Split(strings.Repeat("a,b,", 200), ",")); err == nil {
		t.Error("Number accepted 400 servers")
	}
}

func TestParseMembersRejectsInvalidLists(t *testing.T) {
	for _, text := range []string{"1", "1=", "x=zk1", "0=zk1", "256=zk1", "1=zk1,1=zk2"} {
		if _, err := parseMembers(text); err == nil {
			t.Errorf("parseMembers accepted %q", text)
		}
	}
}
