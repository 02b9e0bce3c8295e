// Half of the certificates that SQL Server generates have a negative serial number. Go refuses
// them by default, even where the DSN trusts the server.
//go:debug x509negativeserial=1

// Command outbox operates a transactional outbox. It creates the tables, runs relays, shows
// waiting and stuck messages, and lets an operator act on them. `outbox help` lists the
// commands; `outbox COMMAND --help` explains one.
package main

// Where to change what. A package imports only those above it.
//
//	internal/cli/                  help, output, exit codes and errors about flags
//	internal/cli/groups.go         a flag's group in the help
//	internal/cli/repeat.go         which flags refuse a second value
//	internal/awsconfig/            the AWS SDK's configuration
//	internal/input/parse.go        a field of enqueue's JSON
//	internal/database/engines.go   a DSN's scheme
//	internal/broker/               a broker's URL options, in a file for each
//	internal/broker/kinds.go       the schemes of --publish and --from
//	internal/relayflags/           a flag of relay, or a shop file's setting
//	internal/shopfile/shopfile.go  a shop file's keys and limits
//	internal/scope/                what --outbox selects
//	internal/operate/              the flags and output of an operator's command
//	internal/serve/host.go         a relay's start and stop
//	internal/serve/shop.go         reloading a shop file
//	internal/serve/site.go         a relay's HTTP routes
//	internal/serve/probes.go       when /healthz fails
//	internal/prove/                conformance, bench and demo
//	internal/commands/             the list of commands
//	command/                       the program's start

import "github.com/outbox-suite/outbox/cmd/outbox/command"

func main() { command.Main() }
