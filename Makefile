# `make` builds bin/trine. The comment after each target says what it does.
export GO ?= go
export CGO_ENABLED = 0

COMPILE = -trimpath -gcflags=all=-dwarf=false
# Tests, and the programs that they build, use the flags of `make build`, so that each package is compiled only once.
TESTS = test test-go test-full test-parts test-list race fuzz release-check sim drill drill-short suites
$(TESTS) lint-go mutants: export GOFLAGS := $(GOFLAGS) $(COMPILE)

# Property tests repeat the same cases. RAPID_SEED=0 draws new ones.
export RAPID_SEED ?= 1
export RAPID_NOFAILFILE = true

PREFIX ?= /usr/local
VERSION ?= $(shell sed -n 's/^const release = "\(.*\)"$$/\1/p' cmd/trine/version.go)
SOURCE = -X main.version=$(VERSION) -X main.commit=$(shell git rev-parse HEAD 2>/dev/null) \
	-X main.date=$(shell git log -1 --format=%cI 2>/dev/null)

.PHONY: install dist build run testrunner $(TESTS) lint lint-go mutants soak bench scale calm year
build: ## build the static binary bin/trine
	@echo "Building bin/trine. The first build takes a few minutes, and the tests reuse it."
	@GOGC=400 $(GO) build $(COMPILE) -ldflags '-w $(SOURCE)' -o bin/trine ./cmd/trine

run: build ## run a single broker, with its data in ./trine-data
	bin/trine serve

install: build ## install the binary, the manual, man pages and shell completions under PREFIX
	umask 022 && mkdir -p $(DESTDIR)$(PREFIX)/bin
	install bin/trine $(DESTDIR)$(PREFIX)/bin/trine
	umask 022 && for d in $$(find docs -type d); do mkdir -p $(DESTDIR)$(PREFIX)/share/doc/trine/$$d || exit; done
	for f in LICENSE NOTICE *.md $$(find docs -type f); do install -m 644 $$f $(DESTDIR)$(PREFIX)/share/doc/trine/$$f || exit; done
	$(GO) run $(COMPILE) -tags documents -ldflags '$(SOURCE)' ./cmd/trine documents $(DESTDIR)$(PREFIX)

dist: ## build archives, deb and rpm packages, container images and checksums in dist/
	cd release && $(GO) run . -out ../dist

# tests/runner/table.go selects the tests. ONLY restricts them, as in ONLY='./internal/drill TestShort*'.
RUN_TESTS = bin/testrunner run $(if $(ONLY),-only '$(ONLY)')

testrunner:
	@GOGC=400 $(GO) build -buildvcs=false -o bin/testrunner ./tests/runner

test: testrunner ## run the quick tier, which tests every protocol and replication mode; this needs only Go and no privileges
	$(RUN_TESTS) quick

test-go: testrunner ## also run the tests of the CI tier that need only Go and no privileges
	$(RUN_TESTS) -go-only quick ci

test-full: testrunner ## run the quick and CI tiers, with the linters, other languages' clients and the privileged tests
	$(RUN_TESTS) quick ci

test-parts: testrunner ## run the parts or groups in PARTS, of any tier, without recording the results
	$(RUN_TESTS) $(PARTS)

test-list: testrunner ## print the parts that run each test
	@bin/testrunner list '$(ONLY)'

race: testrunner ## run the concurrent packages, and whole brokers, under the race detector, as root
	$(RUN_TESTS) ci-race race

lint: lint-go ## check the Go, JavaScript, Python, shell and Java sources
	./tests/install && ./tests/lint/run
	$(GO) test $(COMPILE) -count 1 -tags full ./tests/operation/console -run TestConsoleMatchesTheTypesOfTheAPI

lint-go: ## check only the Go sources
	! gofmt -l bench cmd internal release tests | sed 's/$$/: not formatted; run gofmt -w/' | grep .
	GOGC=400 $(GO) vet -tags full ./...
	GOGC=400 $(GO) tool staticcheck -tags full ./...
	$(GO) test ./internal/lint

fuzz: testrunner ## run each fuzz target for a minute
	$(RUN_TESTS) -fuzztime 1m fuzz

release-check: testrunner ## run and record the checks of a release, as root; PARTS selects parts or groups, and PARTS=-list lists them
	bin/testrunner release $(PARTS)

sim drill suites: testrunner ## run that group of release-check on the work tree, without recording the results
	bin/testrunner release -try $@

mutants: ## check that the tests catch planted bugs; MUTANTS passes options, and MUTANTS=-h lists them
	$(GO) run ./tests/mutants $(MUTANTS)

drill-short: testrunner ## run only the drills of the quick and CI tiers
	bin/testrunner run -only ./internal/drill quick ci

soak: build ## run all protocols under random faults, as root; SEED and DURATION (default 10m) are optional
	bin/trine drill soak $(if $(SEED),--seed $(SEED)) $(if $(DURATION),--duration $(DURATION))

bench: build ## run the benchmarks
	./bench/run

scale: ## measure idle cost and failover with 10,000 queues or partitions of each kind on three nodes
	./bench/run streams

calm: ## check that ten minutes of full CPU load cause no elections
	./bench/run calm

year: ## measure disk use and load time of a Kafka group that commits every 5 s for a simulated year
	YEAR=1 $(GO) test -v -timeout 20m -run AllYear ./internal/protocol/kafka/group
