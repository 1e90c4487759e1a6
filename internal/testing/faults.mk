# Fault injection runs, which take up to hours. The top-level Makefile includes this file.
SEED    ?= 0
RUNS    ?= 20
MEMBERS ?= 0
FAULTS  ?= 200
ROUNDS  ?= 100
SEEDS   ?= 1000

.PHONY: chaos deaths failover storm sim soak
chaos: build ## run 1,000 tasks RUNS times while random processes are killed; SEED=n replays a run
	go test -count=1 -v -timeout 60m -run 'TestLongChaos' ./internal/testing/clustertest -chaos.runs $(RUNS) -chaos.seed $(SEED) -chaos.members $(MEMBERS) -chaos.tasks 1000

deaths: build ## measure recovery time over RUNS worker and master deaths, on mw's server and on Apache's; requires root
	MW_INTEROP=1 go test -count=1 -v -timeout 60m -run 'Death|SignalToSubmit' ./internal/testing/clustertest -death.rounds $(RUNS) -death.pause 15s -death.netns
	go test -count=1 -v -timeout 60m -run 'Death|SignalToSubmit' ./internal/testing/clustertest -death.rounds $(RUNS) -death.pause 15s -death.netns -death.released

failover: ## inject ROUNDS faults into the failover example; SEED=n replays a run
	go test -count=1 -v -timeout 60m -run 'TestLongNeverTwoAreActive' ./examples/failover -failover.rounds $(ROUNDS) -failover.seed $(SEED)

storm: ## inject FAULTS faults into three loaded servers and check the clients' histories; SEED=n replays a run
	go test -count=1 -v -timeout 90m -run 'TestLongStorm$$' ./zkserver/internal/storm -storm.kazoo -storm.faults $(FAULTS) -storm.seed $(SEED)

sim: ## simulate SEEDS ensembles under faults and print the failing seeds
	go test -count=1 -v -timeout 24h -run 'TestLongEnsembleUnderFaults' ./zkserver/ensemble -sim.seeds $(SEEDS)

soak: build ## run a cluster under load and random faults for an hour, and check for leaks
	go test -count=1 -v -timeout 0 -run TestSoak ./internal/testing/soak -args -duration 1h
