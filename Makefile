# Every target works from a fresh clone with Go, git and make.
#
#   make build    the binaries, into bin/
#   make demo     see it work, in under a minute
#   make fence-demo   updates lost to paused holders, without a guard and with one: ROUNDS= (200), some 4 s each
#   make spec     what Stile does, on one page (features/stile.feature), checked with three nodes and the Go client
#   make run      a node to try by hand
#   make sim      the cluster simulators, with and without a quorum: SEED= (0) RUNS= (2000)
#   make failover-report   measure the outage for each kind of failure
#   make conformance   certify the node, the Go client and the examples, into bin/conformance/
#   make clients  build, check and certify the clients in languages other than Go: LANG=python for one
#   make mutants  every scenario against every wrong server and client, as tables in bin/
#   make test     every test of every module
#   make race     the same under the race detector, without the invariants and the simulators' seeds
#   make test-deps   install what some of the tests need: databases, a browser, …
#   make verify   format, vet, tidy, generated files
#   make stilevet check all modules for misuse of the Go client; part of verify
#   make fuzz     each fuzz target for FUZZTIME (60s)
#   make bench    benchmarks of the codec, the lock table and the client
#   make bench-smoke     run every workload briefly, and check each answer
#   make bench-compare   Stile beside an echo server, Redis and etcd: BENCH= (--rounds 5 …)
#   make snapshot build a release without publishing it, into dist/
#   make snapshot-test   build it and test it: contents, programs, installs, a second build
#   make image    the container image, with docker: IMAGE= (stile)
#   make release-check   install the last commit as a user installs a release: nothing is published

GO       ?= go
FUZZTIME ?= 60s
SEED     ?= 0
RUNS     ?= 2000
ROUNDS   ?= 200
MODULES  := $(shell sed -n 's,^	\./,,p' go.work 2>/dev/null)

# The modules that a release has (RELEASING.md).
RELEASED   := protocol features client client/stilecron server conformance tools
GORELEASER  = STILE_COMMIT=$(COMMIT) STILE_BUILT=$(BUILT) STILE_EPOCH=$(EPOCH) \
	$(GO) run github.com/goreleaser/goreleaser/v2@v2.15.1
IMAGE      ?= stile

# The languages of `make clients`. LANG selects one only on the command line: in the environment it is the locale.
CLIENTS := python typescript java rust
ifeq ($(origin LANG),command line)
CLIENTS := $(LANG)
unexport LANG
endif
PYTHON  ?= python3

# What --version says. A checkout without git builds too.
COMMIT  := $(shell git rev-parse --short=12 HEAD 2>/dev/null)
BUILT   := $(shell TZ=UTC git log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%cd HEAD 2>/dev/null)
EPOCH   := $(shell git log -1 --format=%ct HEAD 2>/dev/null)
INFO    := github.com/stile-lock/stile/server/buildinfo
CLI     := github.com/stile-lock/stile/tools/cmd/stile/cli
LDFLAGS := -X $(INFO).commit=$(COMMIT) -X $(INFO).built=$(BUILT) $(if $(VERSION),-X $(INFO).version=$(VERSION)) \
	-X $(CLI).commit=$(COMMIT) $(if $(VERSION),-X $(CLI).release=$(VERSION)) \
	-X main.commit=$(COMMIT) $(if $(VERSION),-X main.release=$(VERSION))

.DEFAULT_GOAL := build
.PHONY: build demo spec fence-demo run test test-deps race verify fmt tidy generate fuzz bench clean sim failover-report conformance mutants \
	bench-smoke bench-compare stiled dist-extras snapshot snapshot-test image image-release release release-version release-tag release-check \
	stilevet clients clients-tables $(CLIENTS:%=client-%)

build:
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./server/cmd/stiled ./tools/cmd/stile ./tools/cmd/stilevet \
	  ./conformance/cmd/stile-conformance

demo: build
	$(GO) run ./tools/cmd/stile-demo -stiled bin/stiled

fence-demo:
	$(GO) test -count=1 -v -timeout 1h -run TestLostUpdates ./client/examples/fencetest/lost -args -rounds $(ROUNDS)

spec:
	$(GO) build -trimpath -o bin/ ./server/cmd/stiled ./conformance/cmd/...
	@bin/stile-conformance client --profile basic --testee bin/stile-testee-go

run: build
	@echo 'A node is about to listen on 127.0.0.1:5625. In another terminal:'
	@echo
	@if command -v nc >/dev/null; then echo '    nc 127.0.0.1 5625'; \
	else echo "    exec 3<>/dev/tcp/127.0.0.1/5625; cat <&3 & cat >&3      # in bash"; fi
	@echo
	@echo 'and type, for instance:'
	@echo
	@echo '    A door 0 60        wait for the key "door", and hold it for at most 60 seconds'
	@echo '    R door TOKEN       release it: TOKEN is the number in the answer'
	@echo
	@echo 'Ctrl+C stops the node. make then prints "Interrupt", which is harmless.'
	@echo
	@bin/stiled

sim:
	cd server && $(GO) run ./sim/cmd/stile-sim -seed $(SEED) -runs $(RUNS)
	cd server && $(GO) test -count=1 -v -timeout 0 -run 'TestSimulation$$' ./quorum -seed $(SEED) -runs $(RUNS)

failover-report: build
	$(GO) run ./tools/cmd/stile-failover -stiled bin/stiled

conformance:
	cd conformance && $(GO) test -count=1 -v -timeout 20m ./certify -args -certificates ../../bin/conformance

clients: $(CLIENTS:%=client-%)

# The tests run what a user installs: the wheel.
client-python: build
	$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11) and "the Python client needs Python 3.11 or later")'
	test -x bin/python/bin/python || $(PYTHON) -m venv bin/python
	bin/python/bin/pip install -q -r client/python/requirements-dev.txt
	rm -rf bin/wheels && bin/python/bin/pip wheel -q --no-deps -w bin/wheels ./client/python
	bin/python/bin/pip install -q --no-deps --force-reinstall bin/wheels/*.whl
	cd client/python && ../../bin/python/bin/ruff format --check && ../../bin/python/bin/ruff check && \
	  ../../bin/python/bin/mypy && ../../bin/python/bin/pytest
	$(call CERTIFY,python,bin/python/bin/python client/python/testee.py)

client-typescript: build
	cd client/typescript && npm ci --no-audit --no-fund && STILED=../../bin/stiled npm run check
	$(call CERTIFY,typescript,node client/typescript/build/testee.js)

client-java: build
	client/java/check
	$(call CERTIFY,java,client/java/tools/testee)

client-rust: build
	cd client/rust && cargo fmt --all --check && cargo clippy -q --all-features --all-targets -- -D warnings && \
	  RUSTDOCFLAGS='-D warnings' cargo doc -q --all-features --no-deps && cargo test -q --all-features
	$(call CERTIFY,rust,client/rust/target/debug/examples/testee)

# Into client/README.md, from the certificates of `make conformance clients`; and 4 minutes of measuring.
clients-tables:
	cd client/rust && cargo build -q --release -p speed
	$(PYTHON) client/tables.py

# Certifies a client. The arguments are its language and the command of its testee.
CERTIFY = cd conformance && $(GO) test -count=1 -v -timeout 20m -run TestClient ./certify -args \
	-certificates ../../bin/conformance -client $(1) -testee '$(2)'

mutants:
	@set -e; mkdir -p bin; for half in server client cluster; do \
	  (cd conformance && $(GO) test -count=1 -timeout 60m ./mutants/$$half -args -matrix -table ../../../bin/mutants-$$half.md); \
	done

test:
	tools/test.sh -tags invariants
	@# The tag invariants allocates, so these tests run without it.
	$(GO) test -run Alloc $$(grep -rl 'func Test[A-Za-z]*Alloc' --include='*_test.go' $(MODULES) | xargs -n 1 dirname | sort -u | sed 's#^#./#')
	@.ci/install -n
	@echo '*** LEFT OUT: the clients in languages other than Go. To test them: make clients'

race:
	tools/test.sh -race -skip TestSimulation
	@echo '*** LEFT OUT: the seeds of the simulators, which run on one goroutine each. make test runs them.'

test-deps:
	.ci/install

verify: stilevet
	@unformatted=$$(gofmt -l $(MODULES)); \
	if [ -n "$$unformatted" ]; then echo "make fmt would change:"; echo "$$unformatted"; exit 1; fi
	@set -e; for m in $(MODULES); do \
	  echo "== $$m"; (cd $$m && $(GO) vet ./... && $(GO) vet -tags invariants ./...); \
	done
	tools/tidy.sh -diff
	cd protocol && $(GO) run ./internal/gencodes -check && $(GO) run ./internal/genvectors -check

stilevet:
	@# With the commit in the binary, go vet would analyze all dependencies again after each commit.
	$(GO) build -trimpath -buildvcs=false -o bin/ ./tools/cmd/stilevet
	@set -e; for m in $(MODULES); do \
	  echo "== $$m, stilevet"; (cd $$m && $(GO) vet -vettool='$(CURDIR)/bin/stilevet' ./...); \
	done

fmt:
	gofmt -w $(MODULES)

tidy:
	tools/tidy.sh

generate:
	cd protocol && $(GO) generate ./...

fuzz:
	@set -e; cd protocol && for f in $$(grep -ho 'func Fuzz[A-Za-z]*' *_test.go | cut -c6-); do \
	  $(GO) test -run XXX -fuzz "^$$f$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x .; \
	done

bench:
	cd protocol && $(GO) test -run XXX -bench . -benchmem .
	cd server && $(GO) test -run XXX -bench . -benchmem ./locktable
	cd client && $(GO) test -run XXX -bench . -benchmem .

bin/stile-bench-compare: build
	$(GO) build -trimpath -o bin/ ./tools/bench/cmd/...

bench-smoke: bin/stile-bench-compare
	bin/stile-bench-compare --smoke

bench-compare: bin/stile-bench-compare
	bin/stile-bench-compare --json bin/bench-compare.json $(BENCH)

# Builds a stripped stiled for GOOS and GOARCH, for the image.
stiled:
	cd server && $(GO) build -trimpath -buildvcs=false -ldflags '-s -w $(LDFLAGS)' -o ../bin/stiled ./cmd/stiled

# Builds the man pages, completions and documents of the packages. REF is the tag or the commit that documents link to.
dist-extras: build
	rm -rf bin/extras
	cd server/deploy && $(GO) run ./cmd/stile-extras -out ../../bin/extras -version '$(or $(VERSION),$(COMMIT))' -ref '$(or $(REF),$(COMMIT))'
	bin/stile man >bin/extras/man/stile.1
	bin/stile completion bash >bin/extras/completions/bash/stile
	bin/stile completion zsh >bin/extras/completions/zsh/_stile
	bin/stile completion fish >bin/extras/completions/fish/stile.fish
	mkdir bin/extras/man-gz && cd bin/extras/man && for page in *; do gzip -9nc $$page >../man-gz/$$page.gz || exit; done

snapshot:
	$(GORELEASER) release --snapshot --clean

snapshot-test: snapshot
	cd server/deploy && $(GO) test -count=1 -v -timeout 30m ./snapshot -args -dist ../../../dist

image:
	docker build -f server/deploy/docker/Dockerfile -t $(IMAGE) .

# The next four targets release TAG, see RELEASING.md.
VERSIONED = go.work $(MODULES:%=%/go.mod) server/deploy/docker/compose.yaml server/deploy/kubernetes/stile.yaml
release-version:
	sed -i.bak -E 's#(stile-lock/stile(/[a-z/]+ |:))(v[0-9]|latest)[^ }]*#\1$(TAG)#' $(VERSIONED)
	rm $(VERSIONED:%=%.bak)

release-tag:
	for m in $(RELEASED); do git tag "$$m/$(TAG)" || exit; done
	git tag '$(TAG)'
	@echo 'To publish it, in two steps, as GitHub starts no workflow for more than three tags at once:'
	@echo '    git push --atomic origin $(RELEASED:%=%/$(TAG))'
	@echo '    git push origin $(TAG)'

release:
	GORELEASER_CURRENT_TAG='$(TAG)' $(GORELEASER) release --clean

# A tag with a hyphen is a pre-release, such as v1.1.0-rc.1, and must not become `latest`.
image-release:
	docker buildx build -f server/deploy/docker/Dockerfile --platform linux/amd64,linux/arm64 --push \
	  --build-arg VERSION='$(TAG)' -t 'ghcr.io/stile-lock/stile:$(TAG)' \
	  $(if $(findstring -,$(TAG)),,-t ghcr.io/stile-lock/stile:latest) .

release-check:
	tools/release-check.sh "$$(sed -n 's#.*/protocol \(v.*\) =>.*#\1#p' go.work)" $(RELEASED)

clean:
	rm -rf bin dist
