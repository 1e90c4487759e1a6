package mwtest_test

import (
	"log"
	"os"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 3 && os.Args[1] == orderWorkerCommand {
		log.Fatal(runOrderWorker(os.Args[2], os.Args[3]))
	}
	testenv.Reset()
	m.Run()
}
