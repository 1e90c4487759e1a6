package access

import (
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	m.Run()
}
