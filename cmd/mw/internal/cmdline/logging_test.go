package cmdline

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestDurationsInLogLinesHaveAUnit(t *testing.T) {
	var b bytes.Buffer
	log := zerolog.New(zerolog.ConsoleWriter{Out: &b, NoColor: true, FormatPrepare: formatTook})
	log.Info().Dur("took", 7440292*time.Nanosecond).Msg("elected")
	if want := "took=7.44ms"; !strings.Contains(b.String(), want) {
		t.Errorf("the line is %q, want %s", &b, want)
	}
}
