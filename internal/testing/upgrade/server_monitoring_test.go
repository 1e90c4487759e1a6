package upgrade_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestServerMonitoringIsKept(t *testing.T) {
	forEachRecording(t, withRecording("operators.txt", releases), testServerMonitoring)
}

// testServerMonitoring queries a server as a monitoring system would. The server must still provide
// everything that the release did: the metrics, the lines in replies to four-letter words, and the
// fields in replies to AdminServer commands.
func testServerMonitoring(t *testing.T, r recorded) {
	admin, metrics := must(clustertest.HoldAddress())(t), must(clustertest.HoldAddress())(t)
	defer admin.Release()
	defer metrics.Release()
	c := start(t, clustertest.Config{Binary: r.binary(t), ServerFlags: []string{
		"--words", "*", "--admin", admin.String(), "--metrics", metrics.String(),
	}})

	await(t, "the metrics", func() bool {
		nc, err := net.Dial("tcp", metrics.String())
		return err == nil && nc.Close() == nil
	})

	found := make(nameSet)
	for _, line := range metricType.FindAllString(get(t, metrics, "/metrics"), -1) {
		found.add(line)
	}
	for _, word := range []string{"conf", "envi", "mntr", "ruok", "srvr", "wchs"} {
		for line := range strings.Lines(fourLetterWord(t, c.Servers(), word)) {
			found.add(word, regexp.MustCompile(`^[^\t:=\n]*`).FindString(line))
		}
	}
	for _, command := range regexp.MustCompile(`/commands/\w+`).FindAllString(get(t, admin, "/commands"), -1) {
		var fields map[string]any
		if err := json.Unmarshal([]byte(get(t, admin, command)), &fields); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		for name := range fields {
			found.add(command, name)
		}
	}

	for _, name := range r.missingNames(t, "operators.txt", found) {
		t.Errorf("missing: %s", name)
	}
}

var metricType = regexp.MustCompile(`(?m)^# TYPE .*`)

func get(t *testing.T, at *clustertest.Address, path string) string {
	t.Helper()
	r := must(http.Get(fmt.Sprintf("http://%s%s", at, path)))(t)
	defer r.Body.Close()
	return string(must(io.ReadAll(r.Body))(t))
}

func fourLetterWord(t *testing.T, addr, word string) string {
	t.Helper()
	nc := must(net.Dial("tcp", addr))(t)
	defer nc.Close()
	must(io.WriteString(nc, word))(t)
	return string(must(io.ReadAll(nc))(t))
}
