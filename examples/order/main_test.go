package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// TestMain runs the worker if the test binary is installed under the name "order".
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "order" {
		main()
		return
	}
	testenv.Reset()
	m.Run()
}
