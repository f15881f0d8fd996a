package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli"
	"trine/internal/cli/access"
	"trine/internal/cli/brokers"
	"trine/internal/cli/clients"
	"trine/internal/cli/contexts"
	"trine/internal/cli/definitions"
	"trine/internal/cli/federation"
	"trine/internal/cli/groups"
	"trine/internal/cli/limits"
	"trine/internal/cli/links"
	"trine/internal/cli/messages"
	"trine/internal/cli/mqtt"
	"trine/internal/cli/queues"
	"trine/internal/cli/remote"
	"trine/internal/cli/shovels"
	"trine/internal/cli/term"
	"trine/internal/cli/topics"
	"trine/internal/cli/transactions"
	"trine/internal/server"
)

func main() {
	os.Exit(run(os.Args[1:]))
}

// extras are commands that some builds have besides.
var extras []func(root *cobra.Command) *cobra.Command

func run(args []string) int {
	log.SetOutput(term.Stderr) // net/http logs there
	remote.PackagedNode = server.PackagedNode
	root := program()
	args, err := containerArguments(root, os.Args[0], args)
	if err != nil {
		return exitStatus(root, err)
	}
	if err := errors.Join(knownElsewhere(root, args), unknownCommand(root, args)); err != nil {
		return exitStatus(root, err)
	}
	if cmd, err := checkEmptyValues(root, args); err != nil {
		return exitStatus(cmd, err)
	}
	root.SetArgs(args)
	return exitStatus(root.ExecuteC())
}

// program returns the command with all below it.
func program() *cobra.Command {
	root := &cobra.Command{
		Use:   "trine",
		Short: "A highly available message broker for RabbitMQ, Kafka and RocketMQ clients",
		Long: "Trine is a highly available message broker. RabbitMQ (AMQP, streams, MQTT and STOMP), Kafka and RocketMQ\n" +
			"clients connect to it without changes.",
		Example: "  trine serve             # run one node on the standard ports, with data in ./trine-data\n" +
			"  trine dev -n 3          # run a local three-node cluster\n" +
			"  trine dev kill 1        # in another terminal: kill node 1\n" +
			"  trine status --watch    # watch the cluster fail over",
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: checkFlags,
	}
	root.SetOut(term.Stdout)
	root.SetErr(term.Stderr)
	root.SetFlagErrorFunc(flagError)
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	node := cli.NodeCommand()
	node.AddCommand(server.AdvertiseCommand(), server.RecoverCommand())
	for _, part := range []struct {
		title string
		has   []*cobra.Command
	}{
		{"Monitoring and diagnostics:", []*cobra.Command{cli.StatusCommand(), cli.CheckCommand(), clients.Events(), clients.Client(), server.DoctorCommand()}},
		{"Queues, topics and consumers:", []*cobra.Command{messages.Produce(), messages.Consume(),
			queues.Queue(), queues.Exchange(), shovels.Shovel(), federation.Command(), topics.Topic(), groups.Group(),
			transactions.Transaction(), brokers.Broker(), mqtt.Command(), cli.StreamCommand()}},
		{"Access control and policies:", []*cobra.Command{access.User(), access.ACL(), access.VHost(), access.Policy(), limits.Command(),
			clients.Audit()}},
		{"Cluster operations:", []*cobra.Command{server.ServeCommand(version), server.SetupCommand(), server.ConfigCommand(), node, cli.ClusterCommand(),
			server.SecretCommand(), definitions.Command(), cli.BackupCommand(), links.Command(), server.DevCommand(), drillCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: part.title, Title: part.title})
		for _, cmd := range part.has {
			cmd.GroupID = part.title
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(contexts.Command(), versionCommand())
	for _, extra := range extras {
		root.AddCommand(extra(root))
	}
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	applyConventions(root)
	return root
}

// withPlainSwitches returns a usage function that lists a boolean flag as --json, instead of --json[=true|false].
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	// pflag adds that suffix if the value has the method IsBoolFlag, which this wrapper hides.
	type plainValue struct{ pflag.Value }
	hide := func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = plainValue{f.Value}
		}
	}
	return func(cmd *cobra.Command) error {
		cmd.LocalFlags().VisitAll(hide)
		cmd.InheritedFlags().VisitAll(hide)
		return usage(cmd)
	}
}

// flagError adds advice to the error for an invalid flag, including the new name of a flag that was renamed.
func flagError(cmd *cobra.Command, err error) error {
	if name, ok := strings.CutPrefix(err.Error(), "unknown flag: --"); ok && cmd.Flags().Lookup(term.CurrentName(name)) != nil {
		return fmt.Errorf("%w: did you mean --%s?", err, term.CurrentName(name))
	}
	return fmt.Errorf("%w; see %s --help", err, cmd.CommandPath())
}

// exitStatus prints the error of a command, if any, and returns the exit code.
func exitStatus(cmd *cobra.Command, err error) int {
	var code term.ExitCode
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	case !errors.Is(err, term.ErrReported):
		fmt.Fprintln(term.Stderr, "trine:", err)
	}
	if cmd != nil && (cmd.CommandPath() == "trine check" || cmd.CommandPath() == "trine doctor") {
		return term.ExitUnknown
	}
	return 1
}
