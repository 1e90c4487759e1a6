# Run `make help` to list the targets. .ci/run calls the same targets.
SHELL   := /bin/bash
RELEASE := $(shell sed -n 's/^const release = "\(.*\)"$$/\1/p' cmd/mw/version.go)
TAG     := $(shell git describe --tags --exact-match --dirty --match 'v$(RELEASE)' 2>/dev/null)
COMMIT  := $(shell git describe --always --exclude '*' --abbrev=12 --dirty=.dirty 2>/dev/null)
VERSION := $(RELEASE)$(if $(COMMIT),$(if $(filter v$(RELEASE),$(TAG)),,+g$(COMMIT)))
PKG     ?= $(SLOWEST) ./...
SEED    ?= 0
RUNS    ?= 20
MEMBERS ?= 0
FAULTS  ?= 200
ROUNDS  ?= 100
SEEDS   ?= 1000

# The targets that build or test use the same flags, so that they share the build cache.
# Only the race detector needs cgo.
# The tag removes urfave/cli's man page generator, which mw does not use and which slows down every start.
# bin/mw and the test binaries are stripped, so compiling debug information would only cost time.
export GOFLAGS     := $(strip -tags=urfave_cli_no_docs -gcflags=all=-dwarf=false $(shell go env GOFLAGS 2>/dev/null) -trimpath)
export CGO_ENABLED := 0

# A higher GOGC makes compiling about 20% faster. The test binaries run with the default GOGC.
FAST_COMPILE := GOGC=400
DEFAULT_GOGC  := -exec 'env -u GOGC'

# The tests mostly wait, so more packages run in parallel than there are cores. The slowest packages start first.
PARALLEL := -p 4 -parallel 4
SLOWEST  := ./cmd/mw ./local ./internal/api/webui ./mwtest ./zkserver ./compat ./coordinator ./submit ./master ./worker ./zkserver/programs ./zkserver/difftest ./zkserver/suites

# `make test` leaves two things to `make long`: the slow tests, and the packages that test the whole binary, servers or clusters.
SLOW_TESTS := '^Test(Long|Script$$)'
SYSTEM     := ./cmd/mw ./zkserver ./mwtest ./compat ./local ./bench ./examples/... ./internal/api/server ./internal/api/webui \
	./zkserver/ensemble ./zkserver/difftest ./zkserver/programs ./zkserver/storm ./zkserver/suites ./zkserver/zkbench \
	./master ./coordinator ./compat/api ./internal/testing/costs ./internal/testing/soak ./internal/testing/testbed

# `make test` spends most of its time compiling, so it optimizes only the standard library and a package whose tests count allocations.
UNOPTIMIZED := '-gcflags=all=-N -l -dwarf=false' -gcflags=std=-dwarf=false -gcflags=github.com/mwqueue/mw/zkserver/tree=-dwarf=false

# `make race` skips packages whose tests only drive other processes, and packages that start no goroutines.
# A test in internal/testing/repocheck verifies the second list.
PROCESSES     := compat mwtest zkserver/programs zkserver/storm zkserver/suites
NO_GOROUTINES := boottime compat/api httpguard jobscript master/arrays master/board master/schedule machine task task/array task/timetable \
	taskfile values worker/gpu zkserver/apache zkserver/backup zkserver/certs zkserver/command zkserver/ensemble/commands \
	zkserver/ensemble/membership zkserver/ensemble/raftlog zkserver/serverlist zkserver/session zkserver/snapshot \
	zkserver/storm/history zkserver/txn zkserver/wal zkserver/watch zkserver/wire zkserver/zoocfg \
	internal/sys/allocation internal/record/ticket internal/record/bulk internal/syntax/constraint internal/sys/cpusteal internal/sys/ctxtime \
	internal/record/hookhealth internal/syntax/hostlist internal/data/inputs internal/record/keylimit internal/sys/localzone internal/syntax/mask internal/record/owners internal/policy/parallel \
	internal/policy/retries internal/record/signals internal/record/taskcounter internal/testing/testenv internal/record/webhook internal/record/workerhealth internal/policy/workflow

.PHONY: help build install uninstall dist dist-test test long race race-compile lint lint-js test-python interop demo chaos deaths failover storm sim soak bench bench-queue bench-python bench-ensemble fuzz
help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build the static binary bin/mw
	$(FAST_COMPILE) go build -ldflags "-s -w -X main.version=$(VERSION)" -o bin/mw ./cmd/mw

install: ## install bin/mw, man pages, completions and systemd units under $(DESTDIR)$(PREFIX) (default /usr/local)
	@[ -x bin/mw ] || { echo "run make build first"; exit 1; }
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh bin/mw

uninstall: ## remove the installed files; data is kept
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh

dist: ## build release archives, packages, images and checksums into dist/
	deploy/packages/dist.sh $(VERSION)

dist-test: ## test every installation method in a fresh Debian; requires root
	@command -v mmdebstrap systemd-nspawn rpm | wc -l | grep -q 3 || apt-get install -y --no-install-recommends mmdebstrap systemd-container rpm
	deploy/packages/test.sh

# Only the SYSTEM packages need bin/mw, and only an explicit PKG selects them.
test: $(if $(filter file,$(origin PKG)),,build) ## run the fast tests, which need only Go
	$(FAST_COMPILE) go test $(UNOPTIMIZED) $(DEFAULT_GOGC) -vet=off $(PARALLEL) -timeout 10m -skip $(SLOW_TESTS) \
		$(if $^,$(PKG),$$(go list $(PKG) | grep -vxFf <(go list $(SYSTEM))))

test-python: build ## lint, type-check and test the Python package; installs its tools on first use; e.g. FLAGS='-k chaos --calls 10000'
	python/test.sh $(FLAGS)

long: build ## run the tests that make test omits: CLI scripts, whole servers and clusters, and TestLong*
	$(FAST_COMPILE) go test $(DEFAULT_GOGC) -vet=off $(PARALLEL) -timeout 20m -run $(SLOW_TESTS) \
		$$(grep -rl '^func TestLong' --include=*_test.go $(SLOWEST) . | xargs -n1 dirname)
	$(FAST_COMPILE) go test $(DEFAULT_GOGC) -vet=off $(PARALLEL) -timeout 10m -skip $(SLOW_TESTS) $(SYSTEM)

RACE_PACKAGES = $$(go list $(PKG) | grep -vxFf <(printf 'github.com/mwqueue/mw/%s\n' $(PROCESSES) $(NO_GOROUTINES)) || go list $(PKG))

# Clearing the shadow memory of large buffers in place avoids page faults, and saves about a quarter of the CPU time.
race: export GORACE := clear_shadow_mmap_threshold=100000000 atexit_sleep_ms=0
race: ## run the short, concurrent tests under the race detector
	$(FAST_COMPILE) CGO_ENABLED=1 go test $(DEFAULT_GOGC) -race -short -vet=off $(PARALLEL) -timeout 10m -skip $(SLOW_TESTS) $(RACE_PACKAGES)

# Fills the build cache for `make race`, without linking or running the tests.
race-compile:
	$(FAST_COMPILE) CGO_ENABLED=1 go list -race -test -export $(RACE_PACKAGES) > /dev/null

# The dependencies of bench/peers are compiled only for checking. Disabling inlining halves their compile time.
PEERS := '-gcflags=github.com/redis/...=-l -dwarf=false' '-gcflags=github.com/jackc/...=-l -dwarf=false'

lint: export GOGC := 400
lint: ## run gofmt, vet, staticcheck and go mod tidy
	@out=$$(gofmt -l .); [ -z "$$out" ] || { echo "run gofmt on: $$out"; exit 1; }
	go vet ./...
	cd compat/program && go vet ./...
	cd internal/testing/outboxtest/databases && go vet ./...
	cd bench/peers && go vet $(PEERS) ./... && go test $(PEERS) -vet=off ./...
	go tool staticcheck ./...
	go mod tidy -diff

lint-js: ## lint and type-check the JavaScript; needs npm, and installs its tools on first use
	internal/testing/jscheck/check.sh

interop: build ## test against Apache ZooKeeper, its clients, Chromium and an S3 server; installs missing programs; SKIP=regexp omits tests
	$(FAST_COMPILE) MW_INTEROP=1 go test $(DEFAULT_GOGC) -count=1 -vet=off -p 3 -parallel 4 -timeout 30m -run 'Interop' -skip '$(SKIP)' \
		$$(grep -rl '^func TestInterop' --include=*_test.go $(SLOWEST) . | xargs -n1 dirname)

demo: build ## run commands while workers are scaled and killed and the master is killed; takes under two minutes
	go run ./examples/wordcount -mw bin/mw

chaos: build ## run 1,000 tasks RUNS times while random processes are killed; SEED=n replays a run
	go test -count=1 -v -timeout 60m -run 'TestLongChaos' ./mwtest -chaos.runs $(RUNS) -chaos.seed $(SEED) -chaos.members $(MEMBERS) -chaos.tasks 1000

deaths: build ## measure recovery time over RUNS worker and master deaths, on mw's server and on Apache's; requires root
	MW_INTEROP=1 go test -count=1 -v -timeout 60m -run 'Death|SignalToSubmit' ./mwtest -death.rounds $(RUNS) -death.pause 15s -death.netns
	go test -count=1 -v -timeout 60m -run 'Death|SignalToSubmit' ./mwtest -death.rounds $(RUNS) -death.pause 15s -death.netns -death.released

failover: ## inject ROUNDS faults into the failover example; SEED=n replays a run
	go test -count=1 -v -timeout 60m -run 'TestLongNeverTwoAreActive' ./examples/failover -failover.rounds $(ROUNDS) -failover.seed $(SEED)

storm: ## inject FAULTS faults into three loaded servers and check the clients' histories; SEED=n replays a run
	go test -count=1 -v -timeout 90m -run 'TestLongStorm$$' ./zkserver/storm -storm.kazoo -storm.faults $(FAULTS) -storm.seed $(SEED)

sim: ## simulate SEEDS ensembles under faults and print the failing seeds
	go test -count=1 -v -timeout 24h -run 'TestLongEnsembleUnderFaults' ./zkserver/ensemble -sim.seeds $(SEEDS)

soak: build ## run a cluster under load and random faults for an hour, and check for leaks
	go test -count=1 -v -timeout 0 -run TestSoak ./internal/testing/soak -args -duration 1h

bench: build ## benchmark the queue against raw fork/exec, and the server against Apache ZooKeeper
	@[ -x /usr/share/zookeeper/bin/zkServer.sh ] || apt-get install -y --no-install-recommends zookeeper default-jre-headless
	bin/mw bench queue
	bin/mw bench server

bench-queue: build ## benchmark against NATS, asynq, beanstalkd, River and RabbitMQ (installed if missing); e.g. FLAGS='-queues mw,nats -rounds 1'
	@[ -x /usr/share/zookeeper/bin/zkServer.sh ] || apt-get install -y --no-install-recommends zookeeper default-jre-headless || echo 'without Apache ZooKeeper'
	cd bench/peers && go run . $(FLAGS)

bench-python: build ## benchmark the Python package against Celery, RQ and Dask, which must be installed; e.g. FLAGS='map --rounds 1'
	python3 bench/python/run.py $(or $(FLAGS),queue)

bench-ensemble: build ## benchmark three servers against three Apache ZooKeeper servers, including leader failover
	@[ -x /usr/share/zookeeper/bin/zkServer.sh ] || apt-get install -y --no-install-recommends zookeeper default-jre-headless
	bin/mw bench ensemble

fuzz: ## run every fuzz target for FUZZTIME (default 30s)
	@set -e; for d in $$(grep -rl '^func Fuzz' --include=*_test.go . | xargs -n1 dirname | sort -u); do \
	  for f in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$d/*_test.go | cut -c6-); do \
	    echo "== $$d $$f"; go test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-30s} -fuzzminimizetime 1s $$d; done; done
