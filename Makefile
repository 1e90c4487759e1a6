# Run `make help` to list the targets. .ci/run calls the same targets.
SHELL   := /bin/bash
RELEASE := $(shell sed -n 's/^const release = "\(.*\)"$$/\1/p' cmd/mw/version.go)
TAG     := $(shell git describe --tags --exact-match --dirty --match 'v$(RELEASE)' 2>/dev/null)
COMMIT  := $(shell git describe --always --exclude '*' --abbrev=12 --dirty=.dirty 2>/dev/null)
VERSION := $(RELEASE)$(if $(COMMIT),$(if $(filter v$(RELEASE),$(TAG)),,+g$(COMMIT)))
PKG     ?= ./...

GO_LDFLAGS := -ldflags "-s -w -X main.version=$(VERSION)"

# These targets need static binaries. All others use Go's default flags, and so share a build cache with plain "go test".
# STATIC=% gives every target these flags, so that a run of many targets compiles each package once.
# The tag removes urfave/cli's man page generator, which mw does not use and which slows down every start.
STATIC := build interop bench-queue bench-profile
$(STATIC): export GOFLAGS     := $(strip -tags=urfave_cli_no_docs -gcflags=all=-dwarf=false $(shell go env GOFLAGS 2>/dev/null) -trimpath)
$(STATIC): export CGO_ENABLED := 0

# The compiler is about 15% faster if it collects garbage only near a memory limit. Tests run without these settings.
# They mostly wait, so several share a core.
GO   := GOGC=off GOMEMLIMIT=800MiB go
TEST := $(GO) test -exec 'env -u GOGC -u GOMEMLIMIT' -vet=off -p 5 -parallel 4 -timeout 30m

# $(call matching,REGEXP[,EXCEPT]) lists the packages of PKG that have a line of Go which matches REGEXP and not EXCEPT.
# The largest come first, so that no core is idle at the end.
matching = $$(go list -f '{{.Dir}}' $(PKG) | while read -r dir; do \
  grep -hE '$1' "$$dir"/*.go | grep -qvE '$(or $2,^$$)' && echo "$$(cat "$$dir"/*.go | wc -l) $$dir"; done | sort -rn | sed 's/^ *[0-9]* //')

.PHONY: help build build-dev install uninstall demo test long race test-python test-typescript test-abilities nightly interop modules lint lint-js vulncheck fuzz docs dist dist-test
help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build the static binary bin/mw
	$(GO) build $(GO_LDFLAGS) -o bin/mw-static ./cmd/mw
	rm -f bin/mw && cp bin/mw-static bin/mw

build-dev: ## build bin/mw with Go's default flags, like the tests; it may link the C library
	$(GO) build $(GO_LDFLAGS) -o bin/mw ./cmd/mw

# Under sudo, Go is often missing, so this target builds only if the static binary is missing or older than the source.
install: ## install the static binary, man pages, completions and systemd units under $(DESTDIR)$(PREFIX) (default /usr/local)
	@[ -x bin/mw-static ] && [ -z "$$(find . -name '*.go' ! -name '*_test.go' -newer bin/mw-static)" ] || \
	  { command -v go > /dev/null && $(MAKE) build; } || { echo "run make build first"; exit 1; }
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh bin/mw-static

uninstall: ## remove the installed files; data is kept
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh

demo: build-dev ## run commands while workers are scaled and killed and the master is killed
	$(GO) run -exec 'env -u GOGC -u GOMEMLIMIT' ./examples/wordcount -mw bin/mw

test: build-dev ## run every test except TestLong… and TestInterop…; needs only Go; PKG=./master/... selects packages
	$(TEST) -skip '^Test(Long|Interop)' $(call matching,^func (Test|Example|Fuzz),^func Test(Long|Interop|Main\b))

# The SQLite driver compiles much faster without optimization.
QUICK_SQLITE := -gcflags='modernc.org/...=-N -l -dwarf=false'

long: build ## run the slow tests, TestLong…, except the floods and the whole fault axis, which "make test" samples
	$(TEST) -run '^TestLong' -skip '^TestLong(Faults|Floods)$$' $(call matching,^func TestLong)
	cd internal/testing/outboxtest/databases && MW_BINARY=$(CURDIR)/bin/mw $(TEST) -count=1 $(QUICK_SQLITE) -run '^TestReleasedTable' .

# The subject of these packages is concurrency: sessions, connections, event loops, batching and process supervision.
CONCURRENT := ./coordinator/... ./master ./worker/... ./submit ./zkserver ./zkserver/ensemble/... ./zkserver/client \
  ./zkserver/internal/tcp ./internal/api/client ./internal/api/remote ./internal/security/direct ./internal/sys/async

race: PKG := $(CONCURRENT)
race: build-dev ## run the short tests of the concurrent packages under the race detector; PKG=./... selects all packages
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race -short -skip '^Test(Long|Script$$)' $(call matching,^\s+go [a-z]|\.Go\b|AfterFunc)

# "make long" runs these tests for the workers and clients that need only Go.
LEDGER = $(TEST) -count=1 -run '^TestLongMetricsEqualLedger$$' ./internal/testing/clustertest -ledger.workers
LIBRARY_FAULTS = $(TEST) -count=1 -run '^TestLongLibraryFaults$$' ./internal/testing/conformance -faults.library
FROZEN = $(TEST) -count=1 -run '^TestLongFrozenWorkers$$' ./internal/testing/clustertest -frozen.library

test-python: build-dev ## lint, type-check and test the Python package; installs its tools; e.g. FLAGS='-k chaos --calls 10000'
	python/test.sh $(FLAGS)
	$(if $(FLAGS),,PATH="$$(python/test.sh --bin):$$PATH" $(LEDGER)=python)
	$(if $(FLAGS),,PATH="$$(python/test.sh --bin):$$PATH" $(LIBRARY_FAULTS)=python)
	$(if $(FLAGS),,PATH="$$(python/test.sh --bin):$$PATH" $(FROZEN)=python)

test-typescript: build-dev ## lint, type-check and test the Node.js package; needs npm, and installs its tools
	typescript/test.sh $(FLAGS)
	$(if $(FLAGS),,$(LEDGER)=typescript)
	$(if $(FLAGS),,$(LIBRARY_FAULTS)=typescript)
	$(if $(FLAGS),,$(FROZEN)=typescript)

test-abilities: build-dev ## test docs/reference/libraries.md, and traces with the oldest and newest SDK; needs npm and micromamba; e.g. FLAGS='-run /Python'
	cd typescript && { [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --ignore-scripts --no-audit --no-fund; }
	cd typescript && node prepare.js && node_modules/.bin/tsc --project tsconfig.test.json
	cd internal/testing/abilities && $(TEST) -count=1 $(QUICK_SQLITE) $(FLAGS) .
	cd internal/testing/oldotel && $(TEST) -count=1 $(FLAGS) .

nightly: build-dev ## run the oldest Python, the whole fault axis, the floods, the race detector on all packages, and the previous release
	python/test.sh --oldest
	$(TEST) -run '^TestLongFaults$$' ./internal/testing/conformance
	$(TEST) -run '^TestLongFloods$$' -timeout 60m ./internal/testing/clustertest
	$(MAKE) race PKG=./...
	$(MAKE) interop AREA=PreviousRelease

interop: build ## run TestInterop…, which install other programs and need root; e.g. AREA='Browser|Bed' or SKIP=Solr
	MW_INTEROP=1 $(TEST) -timeout 90m -count=1 -run '^TestInterop.*($(AREA))' -skip '$(SKIP)' $(call matching,^func TestInterop\w*($(AREA)))

# These modules have their own go.mod.
MODULES := internal/testing/upgrade/program internal/testing/abilities internal/testing/oldotel internal/testing/outboxtest/databases bench/peers

modules: ## check go.mod, and download the Go modules that the linters need
	go mod tidy -diff
	set -e; for module in $(MODULES); do go -C $$module list -deps -test ./... > /dev/null; done

lint: export GOGC := 400
lint: modules ## run gofmt, vet, staticcheck and go mod tidy
	@out=$$(gofmt -l .); [ -z "$$out" ] || { echo "run gofmt on: $$out"; exit 1; }
	go vet ./...
	set -e; for module in $(MODULES); do go -C $$module vet ./...; done
	go -C bench/peers test -vet=off ./...
	go tool staticcheck ./...
	go -C internal/testing/abilities tool staticcheck ./...
	go -C internal/testing/oldotel tool staticcheck ./...

lint-js: ## lint and type-check the JavaScript; needs npm, and installs its tools
	internal/testing/jscheck/check.sh

vulncheck: ## report known vulnerabilities in the Go code that mw calls; needs the network
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

fuzz: ## run every fuzz target for FUZZTIME (default 30s)
	@set -e; for d in $(call matching,^func Fuzz); do \
	  for f in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$d/*_test.go | cut -c6-); do \
	    echo "== $$d $$f"; go test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-30s} -fuzzminimizetime 1s $$d; done; done

docs: ## build the manual as a searchable site in site/; installs its tools
	docs/site/build.sh

dist: ## build release archives, packages, images and checksums into dist/
	deploy/packages/dist.sh $(VERSION)

dist-test: ## test every installation method in a fresh Debian; requires root
	@command -v mmdebstrap systemd-nspawn rpm | wc -l | grep -q 3 || apt-get install -y --no-install-recommends mmdebstrap systemd-container rpm
	deploy/packages/test.sh

include internal/testing/faults.mk bench/benchmarks.mk
