// Command trine is the broker, and what one needs to run and watch it.
//
//	trine serve                 a node; without configuration: alone, on loopback
//	trine dev -n 3              three nodes on this machine, to try and to break
//	trine dev kill|pause|... N  what happens to one of them, from another terminal
//	trine status                what is wrong, what one more failure would stop, what to do
//	trine check                 the same for scripts, by its exit code
//	trine events                who was refused and why, and what became of nodes
//	trine doctor                what keeps a node from serving well, and what to do
//	trine queue, exchange ...   list, describe, create and delete them; publish and get messages
//	trine user, vhost, policy   who may do what, and how queues are
//	trine stream ...            list, describe, alter and move streams
//	trine cluster ...           its version, after an upgrade
//	trine node ...              go on without nodes that are lost
//	trine backup ...            backs up and restores a running cluster
//	trine node ...              list, drain and remove nodes
//	trine secret                by what nodes know each other
//	trine drill run             breaks three nodes under load and counts what was lost
//	trine config ...            checks and shows settings, lists all there are
//	trine version               release, commit and date
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"trine/internal/cli/access"
	"trine/internal/cli/clients"

	"trine/internal/cli/groups"
	"trine/internal/cli/queues"
	"trine/internal/cli/term"
	"trine/internal/cli/topics"

	"github.com/spf13/cobra"
)

// version is set at build time: -ldflags "-X main.version=1.2.3".
var version = "0.0.0-dev"

func main() {
	os.Exit(run(os.Args[1:]))
}

// errSaid ends the program with an error of which everything was said.
var errSaid = errors.New("said")

// one takes exactly one argument, whose meaning its error names.
func one(what, example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		return fmt.Errorf("%s takes one argument, %s, and was given %d: for instance %s %s",
			cmd.CommandPath(), what, len(args), cmd.CommandPath(), example)
	}
}

// extras are commands that some builds have besides.
var extras []func(root *cobra.Command) *cobra.Command

func run(args []string) int {
	log.SetOutput(term.Stderr) // net/http logs there
	root := program()
	if err := errors.Join(knownElsewhere(root, args), unknownCommand(root, args)); err != nil {
		return ended(root, err)
	}
	root.SetArgs(args)
	return ended(root.ExecuteC())
}

// program returns the command with all below it.
func program() *cobra.Command {
	root := &cobra.Command{
		Use:   "trine",
		Short: "A highly available message broker under three protocols",
		Long: "A highly available message broker: AMQP 0-9-1 (RabbitMQ), Kafka and RocketMQ clients\n" +
			"connect to it unchanged.",
		Example: "  trine serve               one node, data in ./trine-data, standard ports\n" +
			"  trine dev -n 3            three nodes on this machine, to try and to break\n" +
			"  trine dev kill 1          from another terminal: node 1 dies\n" +
			"  trine status --watch      what the cluster makes of it",
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: checkFlags,
	}
	root.SetOut(term.Stdout)
	root.SetErr(term.Stderr)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w: see %s --help", err, cmd.CommandPath())
	})
	for _, part := range []struct {
		title string
		has   []*cobra.Command
	}{
		{"See how things are:", []*cobra.Command{statusCommand(), checkCommand(), clients.Events(), clients.Client(), doctorCommand()}},
		{"Messages and who reads them:", []*cobra.Command{queues.Queue(), queues.Exchange(), topics.Topic(), groups.Group(),
			streamCommand()}},
		{"Who may do what, and how queues are:", []*cobra.Command{access.User(), access.VHost(), access.Policy()}},
		{"Run and keep a cluster:", []*cobra.Command{serveCommand(), configCommand(), nodeCommand(), clusterCommand(), secretCommand(),
			backupCommand(), devCommand(), drillCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: part.title, Title: part.title})
		for _, cmd := range part.has {
			cmd.GroupID = part.title
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(versionCommand())
	for _, extra := range extras {
		root.AddCommand(extra(root))
	}
	return root
}
