package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
)

// unknownCommand says which command below another one there is not. Cobra would show the help
// and report success.
func unknownCommand(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil || cmd == root || cmd.Runnable() || !cmd.HasSubCommands() || cmd.ParseFlags(rest) != nil {
		return nil // whatever is wrong is said when it is carried out
	}
	if rest = cmd.Flags().Args(); len(rest) == 0 {
		return nil
	}
	var known []string
	for _, sub := range cmd.Commands() {
		known = append(append(known, sub.Name()), sub.Aliases...)
	}
	like := term.NearestName(rest[0], known)
	if like == "" {
		var all []string
		for _, sub := range cmd.Commands() {
			all = append(all, sub.Name())
		}
		return fmt.Errorf("unknown command %q for %q; available commands: %s", rest[0], cmd.CommandPath(), strings.Join(all, ", "))
	}
	return fmt.Errorf("unknown command %q for %q; did you mean %q?", rest[0], cmd.CommandPath(), like)
}
