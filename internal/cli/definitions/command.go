package definitions

import (
	"encoding/json/jsontext"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/util/atomicfile"
)

const (
	route = "definitions"
	// exitDrift is the exit code of a dry run that has found differences.
	exitDrift term.ExitCode = 2
	// reportedChangesMax limits the harmless changes that apply lists after it has made them.
	reportedChangesMax = 30
)

// Command returns trine definitions.
func Command() *cobra.Command {
	c := new(remote.Client)
	cmd := &cobra.Command{Use: "definitions", Short: "Export the cluster's configuration to a file, or apply one",
		Long: "Export or apply definitions: users, virtual hosts, policies, queues, exchanges, bindings, topics, RocketMQ groups,\n" +
			"access rules, blocks, quotas and limits. They contain no messages; for those, use trine backup."}
	c.Flags(cmd)
	cmd.AddCommand(exportCommand(c), applyCommand(c))
	return cmd
}

func exportCommand(c *remote.Client) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "export [FILE]",
		Short: "Write all definitions as YAML or JSON",
		Long: "Write all definitions to FILE, which only you can read, or to the standard output. The format is YAML, unless you\n" +
			"specify --json or FILE ends with .json.\n\n" +
			"The export contains credentials. Before you commit it to a repository, replace them with password_file.",
		Example: "  trine definitions export cluster.yaml",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var document jsontext.Value
			c.HTTP.Timeout = 0 // the node has a limit
			if err := c.Call(http.MethodGet, route, nil, nil, &document); err != nil {
				return err
			}
			text := append([]byte(document), '\n')
			if !asJSON && !strings.HasSuffix(strings.Join(args, ""), ".json") {
				if text, err = toYAML(document); err != nil {
					return err
				}
			}
			if len(args) == 1 && args[0] != "-" {
				return atomicfile.Write(args[0], text, 0o600)
			}
			_, err = cmd.OutOrStdout().Write(text)
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func applyCommand(c *remote.Client) *cobra.Command {
	var prune bool
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Make the cluster match a file of definitions",
		Long: "Make the cluster match a file of definitions in YAML or JSON, such as an export of Trine or RabbitMQ. FILE can be -\n" +
			"for the standard input. In a terminal, the command shows its plan and asks. If any entry is invalid or cannot be\n" +
			"applied, nothing changes.\n\n" +
			"With --dry-run, the exit code is 2 if the cluster differs from the file, and 0 if it matches.",
		Example: "  trine definitions apply cluster.yaml\n  trine definitions apply cluster.yaml --prune --dry-run",
		Args:    term.OneArg("a file of definitions", "cluster.yaml"),
	}
	ch := c.Changer(cmd, remote.Destroys)
	cmd.Flags().BoolVar(&prune, "prune", false, "delete what a section of the file lacks, unless it can store messages")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		document, err := read(args[0])
		if err != nil {
			return err
		}
		request := remote.Request{Method: http.MethodPost, Path: route, Query: url.Values{"prune": {strconv.FormatBool(prune)}}, Body: document}
		c.HTTP.Timeout, ch.AlwaysAsks, ch.ReturnsPlan = 0, true, true
		err = ch.Run(func(w io.Writer) {
			if len(ch.Plan.Changes) == 0 {
				fmt.Fprintln(w, "Nothing to change.")
				return
			}
			if ch.Yes || !term.Asked() {
				term.PrintPlan(w, &ch.Plan, reportedChangesMax)
			}
			fmt.Fprintf(w, "Applied %s.\n", term.Count(len(ch.Plan.Changes), "change"))
		}, request)
		if err == nil && ch.DryRun && len(ch.Plan.Changes) > 0 {
			return exitDrift
		}
		return err
	}
	return cmd
}
