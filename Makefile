# Everyday tasks. The scripts in .ci and the workflows call the same targets.
.DEFAULT_GOAL := help
.PHONY: help test compile test-all examples grammar engine suite conformance lint vuln fuzz bench microbench docs verify

TOOL := go tool -modfile="$(CURDIR)/.ci/tools/go.mod"
MODULES := examples/codecs examples/engine examples/embedding examples/tracing examples/watermill bench/peers bench/clouds test/sqlitedrivers

help: ## list the targets
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1\t\2/p' $(MAKEFILE_LIST) | expand -t 14

# Packages below ./test belong to a module of their own. $(call go,VERB,FLAGS) runs the go
# command on both parts of PACKAGES.
PACKAGES ?= ./... ./test/...
PRODUCT = $(filter-out ./test/%,$(PACKAGES))
TESTS = $(patsubst ./test/%,./%,$(filter ./test/%,$(PACKAGES)))
# TEST_WORK may name a workspace for that module. Its tests run outside the workspace.
go = status=0; $(if $(PRODUCT),go $1 $2 $(PRODUCT) || status=1;) $(if $(TESTS),GOWORK=$(TEST_WORK) go $1 -C test $2 $(if $(and $(TEST_WORK),$(filter test,$1)),-exec='env GOWORK=') $(TESTS) || status=1;) exit $$status

test: ## the short tests, without a database server
	export OUTBOX_TEST_CONTAINERS=off $(patsubst %,%=,$(filter OUTBOX_TEST_%_DSN,$(.VARIABLES))); $(call go,test)

LONG ?= 1
# SQLite's translated C is not instrumented: that makes it many times slower.
RACE ?= -race -gcflags=modernc.org/sqlite/lib=-race=false -gcflags=modernc.org/libc/...=-race=false -gcflags=modernc.org/memory=-race=false
# Compiling first keeps the compiler from starving running tests.
compile:
	exec >/dev/null; $(call go,list,$(RACE) -export -deps -test)

# Servers are part of what is tested, so no result may come from Go's cache. By default, the
# race detector delays the exit of every child process by a second.
test-all: compile ## all tests with the race detector, on every available server
	export OUTBOX_LONG=$(LONG) GORACE=atexit_sleep_ms=0 GOFLAGS="$$(go env GOFLAGS) $(RACE) -vet=off -count=1 -timeout=$(if $(OUTBOX_FULL),5h,50m) -p=2 $(value TESTFLAGS)"; $(call go,test,$(if $(JSON),-json))

examples: ## vet and test the other modules: examples, peers and drivers
	for m in $(MODULES); do (cd $$m && go vet ./... && OUTBOX_LONG=1 go test -count=1 $(TESTFLAGS) ./...) || exit 1; done

grammar: ## check the statements of SQL Server and Oracle without a server
	.ci/tsql/tsql
	npm ci --prefix .ci/grammar --no-audit --no-fund --loglevel=error
	node .ci/grammar/check.js $$(find oracle -path '*/testdata/*.sql')

engine: PACKAGES = ./$(E)/... $(if $(filter postgres,$(E)),./test/drivers)
engine: ## the tests of one engine, which must be there: make engine E=postgres
	@test -n "$(E)" || { echo 'usage: make engine E=postgres'; exit 2; }
	export OUTBOX_LONG=1 OUTBOX_REQUIRE=$(E); $(call go,test,-timeout 60m -race -count=1)

suite: FOLDER = $(subst mariadb,mysql,$(firstword $(subst :, ,$(ON))))
suite: ## the conformance suite in a container: make suite ON=postgres:18
	@test -d "./$(FOLDER)/integration" || { echo 'usage: make suite ON=postgres:18 (or mysql, mariadb, sqlserver, oracle)'; exit 2; }
	OUTBOX_TEST_CONTAINERS=$(ON) OUTBOX_REQUIRE=$(ON) OUTBOX_LONG=1 go test -v -count=1 -timeout=2h -run='^TestConformance$$' $(value TESTFLAGS) ./$(FOLDER)/integration

conformance: ## the conformance suite at full size on every engine that is there
	export OUTBOX_LONG=1 OUTBOX_FULL=1; $(call go,test,-count=1 -timeout 60m -run Conformance -v)

# The linter is built here, because one from an older Go cannot read this code. Its cache holds
# absolute paths, so each folder has its own.
LINT_VERSION := 2.16.0
LINT := go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(LINT_VERSION)
LINTED := . test internal/testing/behavior/services
lint: export GOLANGCI_LINT_CACHE = $(shell go env GOCACHE)/outbox-lint$(CURDIR)
lint: ## all linters, go vet among them
	for m in $(LINTED); do (cd $$m && GOWORK=$$([ $$m != test ] || echo $(TEST_WORK)) $(LINT) run --allow-serial-runners) || exit 1; done

vuln: ## check for known vulnerabilities; VULNDB may name a copy of the database
	$(TOOL) govulncheck $(if $(VULNDB),-db=$(VULNDB)) -scan=package ./...

FUZZTIME ?= 20s
fuzz: ## each fuzz target for FUZZTIME (20s)
	@go list ./... | while read -r pkg; do \
		go test -list '^Fuzz' "$$pkg" | grep '^Fuzz' | while read -r target; do \
			echo "$$pkg $$target"; \
			go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$$pkg" </dev/null || exit 1; \
		done || exit 1; \
	done

# `outbox bench` measures against SQL written by hand instead: docs/reference/performance.md.
BENCH ?= .
BENCHCOUNT ?= 6
bench: ## a default relay's rate, latency and cost, compared with the last release
	bench/compare '$(value BENCH)' '$(BENCHCOUNT)' '$(BASE)'

# The other side is the main branch in a work tree of its own.
benchmarks = $(call go,test,-run '^$$' -bench '$(BENCH)' -count $(BENCHCOUNT))
microbench: ## the packages' own benchmarks, compared with the main branch
	@set -eu; tmp=$$(mktemp -d); \
	trap 'git worktree remove --force "$$tmp/main"; rm -rf "$$tmp"' EXIT; \
	git worktree add --quiet --detach "$$tmp/main" main; \
	(cd "$$tmp/main"; $(benchmarks)) >"$$tmp/old.txt"; \
	($(benchmarks)) >"$$tmp/new.txt"; \
	$(TOOL) benchstat main="$$tmp/old.txt" here="$$tmp/new.txt"

docs: ## the documentation as the package site shows it, on http://localhost:8080
	go run golang.org/x/pkgsite/cmd/pkgsite@v0.6.0 -http localhost:8080 .

verify: ## check go.mod files and formatting
	for m in . test internal/testing/behavior/services $(MODULES); do (cd $$m && go mod tidy -diff) || exit 1; done
	@awk '$$2 ~ /^v/ { if (NR == FNR) product[$$1] = $$2; else test[$$1] = $$2 } \
		END { for (m in test) if (m in product && product[m] != test[m]) { print "go.mod and test/go.mod differ in " m; exit 1 } }' go.mod test/go.mod
	@files=$$($(TOOL) gofumpt -l .) && test -z "$$files" || { echo "not formatted: $$files"; exit 1; }
