package operators

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A backup job that uses "curl -f" must fail.
func TestUnsupportedCommandsFail(t *testing.T) {
	for name, remedy := range map[string]string{
		"snapshot": "mw server backup", "snap?streaming=false": "mw server backup",
		"restore": "mw server restore", "rest": "mw server restore",
		"get_trace_mask": "--log-level", "stmk?traceMask=1": "--log-level",
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			w := httptest.NewRecorder()
			Handler(sample(), "/commands").ServeHTTP(w, httptest.NewRequest(method, "/commands/"+name, nil))
			if w.Code != http.StatusNotImplemented || !strings.Contains(w.Body.String(), remedy) {
				t.Errorf("%s %s: %d %s", method, name, w.Code, w.Body)
			}
		}
	}
}

// The field names come from Commands.java of Apache ZooKeeper 3.9.4.
func TestCommandsOnLeader(t *testing.T) {
	src := sample()
	src.Report_.Mode, src.Report_.Zxid = "leader", 2<<32|7
	src.Report_.Quorum = &Quorum{
		Number: 1, Leader: 1, Proposals: Sizes{Last: 2, Min: 1, Max: 3},
		Config:  []string{"server.1=a:1:2:participant", "server.2=b:1:2:observer;b:3", "server.3=c:1:2:observer"},
		Members: []Member{{Number: 1, Votes: true, Active: true}, {Number: 2, Observer: true, Active: true}, {Number: 3, Observer: true}},
	}
	for name, want := range map[string]string{
		"voting_view": `"current_config":{"1":"a:1:2:participant"}`,
		"observers":   `"synced_observers":1,"observers":[{"sid":2}]`,
		"srvr":        `"proposal_stats":{"last_buffer_size":2,"min_buffer_size":1,"max_buffer_size":3},"node_count"`,
		"zabstate":    `"myid":1,"is_leader":true,"voting":true,"last_zxid":"0x200000007","zab_epoch":2,"zab_counter":7`,
	} {
		if _, body := get(t, src, "/commands/"+name); !strings.Contains(strings.Join(strings.Fields(body), ""), want) {
			t.Errorf("%s lacks %s: %s", name, want, body)
		}
	}
}

func TestCommandsWithoutQuorum(t *testing.T) {
	src := sample()
	src.Report_.Serving = false
	for name, fails := range map[string]bool{"envi": false, "sysp": false, "srvr": true, "nosuch": true} {
		if code, body := get(t, src, "/commands/"+name); code != http.StatusOK || strings.Contains(body, `"error": null`) == fails {
			t.Errorf("%s: %d %s", name, code, body)
		}
	}
}
