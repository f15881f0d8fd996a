package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
)

// diagnosticsName is a second name of the program in the container image, for health checks that were written for
// RabbitMQ's image.
const diagnosticsName = "rabbitmq-diagnostics"

// readinessChecks are the commands of rabbitmq-diagnostics that trine check --ready replaces.
var readinessChecks = []string{"ping", "check_running", "check_port_connectivity"}

// containerArguments returns the arguments of trine for a command line in the container image. As in other images,
// flags without a command are those of the server.
func containerArguments(root *cobra.Command, name string, args []string) ([]string, error) {
	if !remote.InImage() {
		return args, nil
	}
	if filepath.Base(name) == diagnosticsName {
		words := slices.DeleteFunc(slices.Clone(args), func(a string) bool { return slices.Contains([]string{"-q", "--quiet", "-s", "--silent"}, a) })
		if len(words) != 1 || !slices.Contains(readinessChecks, words[0]) {
			return nil, fmt.Errorf("unsupported command %q: this image supports only %s, without arguments; use trine check or trine status",
				diagnosticsName+" "+strings.Join(args, " "), strings.Join(readinessChecks, ", "))
		}
		return []string{"check", "--ready"}, nil
	}
	if len(args) == 0 || !strings.HasPrefix(args[0], "-") || slices.Contains([]string{"-h", "--help", "-v", "--version"}, args[0]) {
		return args, nil
	}
	if cmd, _, _ := root.Find(args); cmd != root {
		return args, nil
	}
	return append([]string{"serve"}, args...), nil
}
