package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/term"
)

// flagRule describes when some flags of a command have no effect. With neither with nor without, they never have one.
type flagRule struct {
	command string
	flags   []string
	with    string // they have no effect if this flag is set
	without string // they have no effect unless this flag is set
}

var flagRules = []flagRule{
	{command: "status", flags: []string{"all"}, with: "prefix"},
	{command: "check", flags: []string{"json"}, with: "ready"},
	{command: "queue list", flags: []string{"vhost"}, with: "all"},
	{command: "shovel list", flags: []string{"vhost"}, with: "all"},
	{command: "queue get", flags: []string{"body"}, with: "json"},
	{command: "user authenticate", flags: []string{"user", "token", "token-file"}},
	{command: "backup create", flags: []string{"vhost"}, without: "queue"},
	{command: "node recover", flags: []string{"lost", "dry-run", "yes"}, with: "report"},
	{command: "drill run", flags: []string{"mode", "fault", "hold-followers"}, with: "all"},
	{command: "drill run", flags: []string{"markdown"}, with: "json"},
	{command: "drill run", flags: []string{"mode", "fault", "all", "rate", "runs", "hold-followers", "silence",
		"upgrade-from", "peer", "keep", "address"}, with: "from"},
}

// checkFlags warns about the flags that cmd would ignore, or returns an error where that would be harmful.
func checkFlags(cmd *cobra.Command, _ []string) error {
	isSet := func(name string) bool {
		f := cmd.Flags().Lookup(name)
		return f != nil && f.Changed && f.Value.String() != "" && f.Value.String() != "false"
	}
	if err := checkExclusiveFlags(cmd.Flags()); err != nil {
		return err
	}
	command := strings.TrimPrefix(cmd.CommandPath(), "trine ")
	for _, r := range flagRules {
		if r.command != command || r.with != "" && !isSet(r.with) || isSet(r.without) {
			continue
		}
		for _, name := range r.flags {
			if !isSet(name) {
				continue
			}
			term.Warn("--%s has no effect %s", name, r.condition())
		}
	}
	return nil
}

// exclusiveAnnotation is where cobra's MarkFlagsMutuallyExclusive stores the groups of a flag.
const exclusiveAnnotation = "cobra_annotation_mutually_exclusive"

// checkExclusiveFlags refuses the same flags as cobra would later, but with a readable message.
func checkExclusiveFlags(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		for _, other := range strings.Fields(strings.Join(f.Annotations[exclusiveAnnotation], " ")) {
			if err == nil && other != f.Name && flags.Changed(other) {
				err = fmt.Errorf("--%s and --%s cannot be used together", f.Name, other)
			}
		}
	})
	return err
}

func (r *flagRule) condition() string {
	switch {
	case r.with != "":
		return "with --" + r.with
	case r.without != "":
		return "without --" + r.without
	}
	return "on trine " + r.command
}
