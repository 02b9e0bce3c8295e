# The linters and why some of what they say is not wanted. Run: make lint
version: "2"

linters:
  default: standard
  enable:
    - bodyclose
    - containedctx
    - contextcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - gochecknoinits
    - gocritic
    - godoclint
    - godot
    - gosec
    - modernize
    - nilerr
    - nilnesserr
    - noctx
    - nolintlint
    - revive
    - rowserrcheck
    - sloglint
    - sqlclosecheck
    - testableexamples
    - thelper
    - unparam
    - unqueryvet
    - usetesting

  settings:
    exhaustive:
      # A default is a decision about the values that are not named.
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until)$
          pkg: ^time$
          msg: the database's clock decides; durations cross the seam, instants do not
        - pattern: ^time\.Time\.(Unix|UnixMilli|UnixMicro|UnixNano|Format|AppendFormat)$
          pkg: ^time$
          msg: the database's clock decides; a local instant must not leave the process
        - pattern: ^synctest\.Test$
          pkg: ^testing/synctest$
          msg: it can crash under the race detector; use bubble.Test

    godot:
      scope: declarations

    nolintlint:
      require-explanation: true
      require-specific: true

    thelper:
      # A test's body that runs once per engine is a function with a *testing.T too, and
      # no helper: its failures belong to its own lines.
      test:
        begin: false

    usetesting:
      # In a clean-up the test's own context has ended, so context.Background is right.
      context-background: false

    gosec:
      excludes:
        # Statements are built from identifiers that were checked and quoted when the
        # tables were bound; G201 and G202 see only that text was joined.
        - G201
        - G202
        # Weak random numbers are for jitter and for tests that name their seed; ids and
        # passwords come from crypto/rand.
        - G404
        # G407 takes the nil nonce of cipher.NewGCMWithRandomNonce for a constant.
        - G407

    modernize:
      disable:
        # An embedded type's name says which fields belong together.
        - embedlit

    gocritic:
      disabled-checks:
        # os.Exit after defer, in main only, where the process ends anyway.
        - exitAfterDefer

  exclusions:
    generated: strict
    # No presets: each exclusion below has its own reason.
    warn-unused: false
    rules:
      # The clock rules are for the code whose decisions must follow the database's clock.
      - path-except: (^[a-z_]+\.go$|^(dialect|relay|inbox|postgres|mysql|sqlserver|oracle|sqlite)/)
        linters: [forbidigo]
        text: clock decides
      # Relay, inbox and tail measure how long things take and wait, by the monotonic clock,
      # which testing/synctest replaces. What would turn an instant of the wall clock
      # into data stays forbidden there too.
      - path: ^(relay|inbox|postgres/tail)/
        linters: [forbidigo]
        text: time\.(Now|Since|Until)
      # Tests: fixed file names, instants of the local clock, commands with variable arguments
      # and unchecked conversions are what tests are made of.
      - path: _test\.go$
        linters: [gosec]
      - path: _test\.go$
        linters: [forbidigo]
        text: clock decides
      # Tests use stray white space as input.
      - path: _test\.go$
        linters: [gocritic]
        text: "mapKey: suspicious whitespace"
      # The stand-ins for servers are test code too.
      - path: ^internal/testing/standin/
        linters: [forbidigo, gosec]
      # A test that compares whole rows means all their columns.
      - path: _test\.go$
        linters: [unqueryvet]
      # A test's helper may take a context it does not pass on, and closes what it opens
      # at the end of the test.
      - path: _test\.go$
        linters: [containedctx, contextcheck, bodyclose, unparam]
      # In tests and the suite a deferred Close has nobody to report to.
      - path: (_test\.go$|^conformance/|^internal/testing/(behavior|storetest)/)
        linters: [errcheck]
        text: "Error return value of .*(Close|Rollback).* is not checked"
      # The suite and the containers are test code that lives outside of _test.go files:
      # they run commands and open files that the caller names.
      - path: ^(conformance|internal/testing/storetest)/
        linters: [gosec]
      # The name of a parameter that an interface prescribes says what it would be.
      - linters: [revive]
        text: "^unused-parameter"

formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    goimports:
      local-prefixes: [github.com/outbox-suite/outbox]
    gofumpt:
      module-path: github.com/outbox-suite/outbox

issues:
  max-same-issues: 0
