# The words: build, install, dist, test, race, lint, fuzz, sim, drill, suites, bench, scale, calm, year.
GO ?= go
export CGO_ENABLED = 0

COMPILE = -trimpath -gcflags=all=-dwarf=false
PREFIX ?= /usr/local
VERSION ?= $(patsubst v%,%,$(shell git describe --tags --abbrev=0 2>/dev/null || echo 0.0.0-dev))
SOURCE = -X main.version=$(VERSION) -X main.commit=$(shell git rev-parse HEAD 2>/dev/null) \
	-X main.date=$(shell git log -1 --format=%cI 2>/dev/null)

.PHONY: install dist build test race lint fuzz sim drill drill-short suites bench scale calm year
build: ## one static binary: bin/trine
	$(GO) build $(COMPILE) -ldflags '-w $(SOURCE)' -o bin/trine ./cmd/trine

install: build ## into PREFIX, /usr/local: the program, its man pages, and what shells complete its commands by
	install -D bin/trine $(DESTDIR)$(PREFIX)/bin/trine
	$(GO) run $(COMPILE) -tags documents -ldflags '$(SOURCE)' ./cmd/trine documents $(DESTDIR)$(PREFIX)

dist: ## archives, deb, rpm, container images and checksums: dist/
	cd release && $(GO) run . -out ../dist

test: ## everything that a change must pass, under 20 minutes on two cores
	./tests/run

race:
	CGO_ENABLED=1 $(GO) test -race -timeout 20m ./internal/front/... ./internal/protocol/... ./internal/admin/... ./internal/node/... ./internal/journal/... ./cmd/...

lint:
	test -z "$$(gofmt -l bench cmd internal release tests)"
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	$(GO) test ./internal/lint
	./tests/install && ./tests/lint/run

fuzz: ## a minute for each codec
	./tests/fuzz 60s

sim: ## many more seeds than the tests run
	SIM_SEEDS=10000 $(GO) test -timeout 0 -run 'Seeds|TransactionsAreRead' ./internal/sim

drill: build ## the whole table, real processes, about an hour, and upgrades from every earlier release
	bin/trine drill run --all --runs 20
	UPGRADES=all $(GO) test -count=1 -run Upgraded ./internal/drill

drill-short: ## what every change passes, real processes, about a minute
	$(GO) test -count=1 ./internal/drill

suites: ## what the authors of RabbitMQ's clients test with; SUITES, PIKA, TUTORIALS: see tests/suites/run
	./tests/suites/run

bench: build
	./bench/run

scale: ## 10,000 streams of each kind on three nodes: at rest, and led elsewhere after a kill
	./bench/run streams

calm: ## ten minutes while others keep every processor busy: no elections
	./bench/run calm

year: ## a group of Kafka's that commits every 5 s for a simulated year: disk and loading
	YEAR=1 $(GO) test -v -timeout 20m -run AllYear ./internal/protocol/kafka/group
