package clustertest_test

import (
	"flag"
	"fmt"
	"log"
	"os"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 3 && os.Args[1] == orderWorkerCommand {
		log.Fatal(runOrderWorker(os.Args[2], os.Args[3]))
	}
	if len(os.Args) > 3 && os.Args[1] == tokenWorkerCommand {
		log.Fatal(runTokenWorker(os.Args[2], os.Args[3]))
	}
	testenv.Reset()
	flag.Parse()
	if testing.Short() {
		fmt.Println("drives other processes; not tested with -short: clusters of real processes")
		return
	}
	m.Run()
}
