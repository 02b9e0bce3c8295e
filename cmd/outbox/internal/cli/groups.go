package cli

import (
	"flag"
	"fmt"
	"slices"
	"strings"
)

// A FlagGroup is a heading in a command's help.
type FlagGroup struct {
	Title string
	Names string // the flags under it, separated by spaces, common ones first
}

// sharedGroups follow each command's own groups, so that these flags look alike everywhere.
var sharedGroups = []FlagGroup{
	{"Audit flags", "reason by"},
	{"Output flags", "json payload raw print-ids report chart"},
	{"Monitoring flags", "http metric-topics log-level log-format log-keys"},
	{"Connection flags", "dsn schema prefix lanes connections wait-for-database"},
	{"Shop flags (many outboxes, multi-tenant)", "config outbox all-outboxes timeout"},
}

// A section is a group with the flags that a command has.
type section struct {
	title string
	flags []describedFlag
}

// sections puts each flag into the first group that names it. Any that remain get a last section.
func (c Command) sections(fs *flag.FlagSet) []section {
	var all []section
	rest := described(fs)
	for _, group := range slices.Concat(c.FlagGroups, sharedGroups) {
		var flags []describedFlag
		for name := range strings.FieldsSeq(group.Names) {
			i := slices.IndexFunc(rest, func(f describedFlag) bool { return f.name == name })
			if i >= 0 {
				flags = append(flags, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		all = append(all, section{group.Title, flags})
	}
	all = append(all, section{"Other flags", rest})
	return slices.DeleteFunc(all, func(s section) bool { return len(s.flags) == 0 })
}

// describedFlag is a flag as the help shows it.
type describedFlag struct {
	name  string
	value string // the argument's name; empty for a switch
	usage string // includes the default value
}

// form returns the flag with its argument.
func (f describedFlag) form() string { return strings.TrimSpace("--" + f.name + " " + f.value) }

// described returns the flags sorted by name.
func described(fs *flag.FlagSet) (all []describedFlag) {
	fs.VisitAll(func(f *flag.Flag) {
		value, usage := flag.UnquoteUsage(f)
		if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" && f.DefValue != "0s" {
			usage += fmt.Sprintf(" (default %s)", f.DefValue)
		}
		all = append(all, describedFlag{f.Name, value, usage})
	})
	return all
}
