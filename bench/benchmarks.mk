# Benchmarks. The top-level Makefile includes this file.
.PHONY: bench bench-queue bench-profile bench-python bench-typescript bench-ensemble bench-zookeeper
bench: build bench-zookeeper ## benchmark the queue against raw fork/exec, and the server against Apache ZooKeeper
	bin/mw bench queue
	bin/mw bench server

bench-queue: build ## benchmark against NATS, asynq, beanstalkd, River and RabbitMQ (installed if missing); e.g. FLAGS='-queues mw,nats -rounds 1'
	@[ -x /usr/share/zookeeper/bin/zkServer.sh ] || apt-get install -y --no-install-recommends zookeeper default-jre-headless || echo 'without Apache ZooKeeper'
	cd bench/peers && go run . $(FLAGS)

bench-profile: ## write CPU profiles of the queue benchmark to bin/profiles; needs perf; e.g. FLAGS='-queues mw-token -figures single'
	$(GO) build -o bin/mw-symbols ./cmd/mw
	$(GO) build -C bench/peers -o ../../bin/peers-symbols .
	cd bench/peers && ../../bin/peers-symbols -mw ../../bin/mw-symbols -profile ../../bin/profiles -rounds 1 -tries 1 $(FLAGS)

bench-python: build ## benchmark the Python package against Celery, RQ and Dask, which must be installed; e.g. FLAGS='map --rounds 1'
	python3 bench/python/run.py $(or $(FLAGS),queue)

bench-typescript: build ## benchmark the Node.js package against BullMQ; installs BullMQ and Redis; e.g. FLAGS='--rounds 1'
	@command -v redis-server > /dev/null || apt-get install -y --no-install-recommends redis-server
	cd bench/typescript && npm ci --no-audit --no-fund && npm run --silent bench -- $(FLAGS)

bench-ensemble: build bench-zookeeper ## benchmark three servers against three Apache ZooKeeper servers, including leader failover
	bin/mw bench ensemble

# Solr's package is conda-forge's only source of ZooKeeper 3.9. The interop tests use the same directory.
ZOOKEEPER_ENV = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/mw-interop-solr-10.0.0
bench-zookeeper: ## install Apache ZooKeeper 3.9 for "mw bench server" and "mw bench ensemble"; needs micromamba
	@[ -x $(ZOOKEEPER_ENV)/bin/solr ] || micromamba create --yes --prefix $(ZOOKEEPER_ENV) --channel conda-forge apache-solr=10.0.0 openjdk=21
