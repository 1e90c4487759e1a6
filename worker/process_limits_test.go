package worker

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/machine"
)

func TestSlotsFitTheProcessLimits(t *testing.T) {
	for _, tt := range []struct {
		guard            []string
		files, processes int64
		slots            int
		log              string
	}{
		{[]string{"guard"}, 0, 0, 128, ""},
		{[]string{"guard"}, 1024, 4096, 128, ""},
		{[]string{"guard"}, 256, 0, 32, `"limit":256,"needed":832,"slots":32`},
		{[]string{"guard"}, 30, 0, 1, "ulimit -n"},
		{[]string{"guard"}, 1024, 100, 128, "ulimit -u"},
		{nil, 256, 100, 128, ""},
	} {
		var log bytes.Buffer
		c := Config{Slots: 128, Guard: tt.guard, Log: zerolog.New(&log)}
		c.fitToLimits(machine.Machine{OpenFiles: tt.files, Processes: tt.processes})()
		if c.Slots != tt.slots || !strings.Contains(log.String(), tt.log) || tt.log == "" && log.Len() > 0 {
			t.Errorf("%+v: %d slots, log %s", tt, c.Slots, &log)
		}
	}
}
