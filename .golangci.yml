# golangci-lint v2.16.0: `make lint`. What is not listed here is off.
version: "2"

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - funlen
    - govet
    - ineffassign
    - revive
    - staticcheck
    - unconvert
    - unused
    - usetesting
  settings:
    depguard:
      # One door for each third-party module. What our own packages may import of
      # each other is checked over the whole graph by `make lint`.
      rules:
        raft:
          files: ["$all", "!**/metadata/*.go", "!**/metadata/internal/**/*.go"]
          deny:
            - pkg: github.com/hashicorp/raft
              desc: raft is imported in metadata only
            - pkg: github.com/hashicorp/go-hclog
              desc: it is raft's logger, in metadata only
        memberlist:
          files: ["$all", "!**/dataplane/internal/gossip/*.go"]
          deny:
            - pkg: github.com/hashicorp/memberlist
              desc: memberlist is imported in gossip only
        bolt:
          files: ["$all", "!**/vnodes/storage/internal/bolt/*.go", "!**/vnodes/storage/pagesize_test.go", "!**/metadata/raft*.go", "!**/metadata/internal/**/*.go"]
          deny:
            - pkg: go.etcd.io/bbolt
              desc: bbolt is imported in vnodes/storage/internal/bolt only; raft's log is opened with its options
        storage:
          files: ["$all", "!**/vnodes/*.go", "!**/vnodes/**/*.go"]
          deny:
            - pkg: github.com/tidwall
              desc: btree and redcon are imported in vnodes only
        metrics:
          files: ["$all", "!**/admin/internal/scrape/*.go", "!**/admin/ringcoreprom/*.go", "!**/tests/embedded/*_test.go", "!**/cli/**/*.go"]
          deny:
            - pkg: github.com/prometheus
              desc: Prometheus is imported in admin and the command line only
        commands:
          files: ["$all", "!**/cli/**/*.go"]
          deny:
            - pkg: github.com/spf13
              desc: cobra is imported in the command line only
            - pkg: github.com/BurntSushi/toml
              desc: toml is imported in the command line only
        tests:
          files: ["!$test"]
          deny:
            - pkg: testing
              desc: tests are not part of the program
            - pkg: github.com/redis/go-redis
              desc: tests only
    errcheck:
      exclude-functions:
        # Standard output and error, and answers to clients that may have gone: there is nobody to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Closing what was only read from, or a connection that is done with: the error changes nothing.
        - (io.ReadCloser).Close
        - (net.Conn).Close
    funlen:
      lines: 100
      statements: 80
      ignore-comments: true
    revive:
      rules:
        - name: exported
          arguments: ["disableStutteringCheck"]
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: error-strings
        - name: indent-error-flow
        - name: receiver-naming
    staticcheck:
      checks:
        - all
        - -ST1000 # package comments: revive says it better
        - -ST1020 # the form of comments on exported things: revive's exported does it
        - -ST1021
        - -ST1022
        - -QF1001 # a condition may be clearer as it is said than by De Morgan's law
        - -QF1008 # naming an embedded field may be the clearer way
  exclusions:
    # The usual ones are meant for code without comments on exported things; ours has them.
    presets: []
    rules:
      # A test's story may be long, and does not need to say what it does not check.
      - path: _test\.go
        linters: [funlen, errcheck]
      # These names are deprecated only so that godoc folds them away. Ringcore's own packages use them.
      - linters: [staticcheck]
        text: "SA1019: .* Not for authors"
      # Users' backups are encrypted with such keys.
      - linters: [staticcheck]
        text: "SA1019: filippo.io/age.*X25519"
      # Aliases are documented where they point, and the host's harness is test code.
      - path: vnodes/host/(aliases\.go|internal/hosttest/)
        linters: [revive]
        text: exported
      # This program stays as it was written for a release. A Tx remembers the errors that it drops.
      - path: tools/compat/acting/
        linters: [errcheck]
      # The manual's listings, pasted together for the tests of tools/forever.
      - path: _forever-\w+/(newsletter|nightly|signup|checkout|stock)\.go
        linters: [gci, gofumpt, revive, unused]
      # vnodetest and ringcoretest are imported by tests.
      - path: (vnodes/vnodetest|vnodes/internal/storagetest|vnodes/host/internal/hosttest|internal/testkit|ringcoretest)/
        linters: [depguard]
        text: testing

issues:
  # Everything, always.
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false

formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      sections: [standard, default, prefix(github.com/ringcore/ringcore)]
    gofumpt:
      module-path: github.com/ringcore/ringcore
      extra-rules: false
