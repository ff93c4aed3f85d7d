version: "2"
run:
  timeout: 45m
  build-tags: [hashicorpmetrics, integration]
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - errorlint
    - govet
    - ineffassign
    - lll
    - misspell
    - nilerr
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck: # make lint runs it on new code only
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln] # tables and messages
    govet:
      enable: [nilness, unusedwrite]
    lll:
      line-length: 140 # a tab counts as one
      tab-width: 1
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: receiver-naming
        - name: error-naming
        - name: indent-error-flow
        - name: unreachable-code
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-ST1016", "-QF1001", "-QF1008"]
  exclusions:
    rules:
      - path: _test\.go
        linters: [revive, bodyclose]
      - text: exported method .*\.Kind should have comment # one line each; the interface says what it is
        linters: [revive]
      - text: stutters # partition.PartitionState beside ReplicaState, record.RecordReader beside batches
        linters: [revive]
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
