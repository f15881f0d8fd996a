package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/term"
)

// checkEmptyValues returns the command that args select, and an error if a flag value, a list element or an argument is
// empty. An empty value usually comes from an unset shell variable, and treating it as omitted would often mean "all".
// It reads args itself, because pflag drops the empty value of a list.
func checkEmptyValues(root *cobra.Command, args []string) (cmd *cobra.Command, empty error) {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return root, nil
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Usage = func() {}
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	err = flags.ParseAll(rest, func(f *pflag.Flag, value string) error {
		switch {
		case empty != nil || term.AllowsEmpty(f):
		case value == "":
			empty = fmt.Errorf("--%s must not be empty", f.Name)
		case strings.HasSuffix(f.Value.Type(), "Slice") && slices.Contains(strings.Split(value, ","), ""):
			empty = fmt.Errorf("--%s %q must not have an empty element", f.Name, value)
		}
		return nil
	})
	if err != nil { // cobra reports it, or prints the help
		return cmd, nil
	}
	for i, arg := range flags.Args() {
		if name := argumentName(cmd, i); empty == nil && arg == "" && !strings.HasPrefix(name, "BODY") {
			empty = fmt.Errorf("argument %s of %s must not be empty", name, cmd.CommandPath())
		}
	}
	return cmd, empty
}

// argumentName returns the placeholder of an argument in the usage line, or else its number.
func argumentName(cmd *cobra.Command, i int) string {
	usage, _, _ := strings.Cut(strings.NewReplacer("[", "", "]", "").Replace(cmd.Use), " --")
	names := strings.Fields(strings.TrimSuffix(usage, " |"))[1:]
	if last := len(names) - 1; i <= last || last >= 0 && strings.HasSuffix(names[last], "...") {
		return strings.TrimSuffix(names[min(i, last)], "...")
	}
	return fmt.Sprint(i + 1)
}
