package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// namesFile reports whether the description of a flag says that its value is a path.
func namesFile(f *pflag.Flag) bool {
	words := strings.Fields(strings.ReplaceAll(f.Usage, ";", ""))
	words = words[:min(len(words), 4)]
	return strings.HasSuffix(f.Name, "-file") || slices.Contains(words, "file") || slices.Contains(words, "directory") ||
		slices.Contains(words, "binary") || strings.HasPrefix(f.Usage, "private key")
}

// applyConventions adds the alias ls to each list command, and lets shells offer file names only where a path is expected.
// Elsewhere, they offer what a command has registered, or nothing.
func applyConventions(cmd *cobra.Command) {
	if cmd.Name() == "list" && !slices.Contains(cmd.Aliases, "ls") {
		cmd.Aliases = append(cmd.Aliases, "ls")
	}
	if cmd.ValidArgsFunction == nil && (strings.Contains(cmd.Use, "FILE") || strings.Contains(cmd.Use, "DIRECTORY")) {
		cmd.ValidArgsFunction = completeFiles
	}
	offerFiles := func(f *pflag.Flag) {
		if namesFile(f) {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, completeFiles) // fails if the command has its own
		}
	}
	cmd.Flags().VisitAll(offerFiles)
	cmd.PersistentFlags().VisitAll(offerFiles)
	for _, sub := range cmd.Commands() {
		applyConventions(sub)
	}
}

var completeFiles = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
