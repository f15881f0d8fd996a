package brokers

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/rocketmq/httpapi"
	"trine/internal/protocol/rocketmq/topology"
)

const route = "rocketmq/brokers"

type commands struct{ remote.Client }

// Broker returns `trine broker`.
func Broker() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "broker", Aliases: []string{"brokers"},
		Short: "Manage the replication modes and settings of RocketMQ brokers",
		Long: "Manage the replication modes and settings of RocketMQ brokers. Node N is the master of the broker named\n" +
			"broker-N, whose mode applies to all of its queues. For the nodes themselves, see trine node.",
		Example: "  trine broker list\n  trine broker alter --all --mode dledger"}
	c.Flags(cmd)
	cmd.AddCommand(c.list(), c.describe(), c.alter())
	return cmd
}

// find returns the brokers with the given names, or all brokers if none is specified.
func (c *commands) find(names ...string) ([]httpapi.Broker, error) {
	var list httpapi.BrokerList
	if err := c.Call(http.MethodGet, route, nil, nil, &list); err != nil || len(names) == 0 {
		return list.Items, err
	}
	var known []string
	for _, b := range list.Items {
		known = append(known, b.Name)
	}
	var found []httpapi.Broker
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("broker %q not found (the brokers are: %s)", name, term.List(known))
		}
		found = append(found, list.Items[i])
	}
	return found, nil
}

// Complete returns a function that offers the names of the brokers.
func Complete(c *remote.Client) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		c.HTTP.Timeout = 2 * time.Second
		var list httpapi.BrokerList
		_ = c.Call(http.MethodGet, route, nil, nil, &list) // without a node, nothing is offered
		for _, b := range list.Items {
			names = append(names, b.Name)
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// warn prints why the brokers' queues are less safe than their modes suggest.
func warn(brokers []httpapi.Broker) {
	for _, b := range brokers {
		for _, text := range b.Warnings {
			term.Warn("%s: %s", b.Name, term.Text(text))
		}
	}
}

func (c *commands) list() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List RocketMQ brokers and their replication modes",
		Long: "List RocketMQ brokers and their replication modes.\n\n" +
			"  FLUSH     whether messages are on disk before they are acknowledged\n" +
			"  FAILOVER  whether another node accepts writes when the master fails\n" +
			"  NODES     nodes for the replicas of new queues, starting with the master\n" +
			"  WRITABLE  whether the broker accepts messages and new topics",
		Example: "  trine broker list",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]httpapi.Broker, error) { return c.find() }
	return term.Show(cmd, fetch, func(w io.Writer, all []httpapi.Broker) error {
		t := term.NewTable(w, "NAME", "MODE", "REPLICAS", "FLUSH", "FAILOVER", "NODES", "WRITABLE")
		for _, b := range all {
			t.Row(b.Name, string(b.Mode), b.Replicas, yesNo(b.Flush), yesNo(b.Failover), term.NodeIDs(b.Nodes), yesNo(b.Writable))
		}
		defer warn(all)
		return t.End("No RocketMQ brokers.")
	})
}

func (c *commands) describe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "describe NAME",
		Aliases: []string{"show"},
		Short:   "Show a RocketMQ broker's replication mode and settings",
		Example: "  trine broker describe broker-1",
		Args:    term.OneArg("a broker name", "broker-1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := c.find(args...)
			if err != nil {
				return err
			}
			b := &found[0]
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), b)
			}
			t := term.NewTable(cmd.OutOrStdout())
			t.Row("Name", b.Name)
			t.Row("Mode", string(b.Mode))
			t.Row("Replicas", b.Replicas)
			t.Row("Flush", yesNo(b.Flush))
			t.Row("Failover", yesNo(b.Failover))
			t.Row("Minimum zones", b.MinZones)
			t.Row("Nodes", term.NodeIDs(b.Nodes))
			t.Row("Writable", yesNo(b.Writable))
			t.SettingRows(b.Settings, true)
			defer warn(found)
			return t.End("")
		},
		ValidArgsFunction: Complete(&c.Client),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

const alterHelp = `Change the replication mode or settings of RocketMQ brokers. The change applies to their existing and
future queues, and clients stay connected. A new mode starts with its default number of replicas.

  single   1 replica
  async    2 replicas; the master acknowledges alone (ASYNC_MASTER)
  sync     2 replicas; both acknowledge, or only the master if the slave is down (SYNC_MASTER)
  strict   2 replicas; both acknowledge, and writes fail if the slave is down
  dledger  3 replicas; a majority flushes each message, and the replicas elect the master`

// alterFlags are the flags of alter.
type alterFlags struct {
	all, flush, promote bool
	mode                string
	replicas, minZones  int
	settings            []string
}

func (f *alterFlags) request(cmd *cobra.Command) (*httpapi.BrokerChange, error) {
	if !slices.ContainsFunc([]string{"mode", "replicas", "flush", "promote", "min-zones", "setting"}, cmd.Flags().Changed) {
		return nil, errors.New("no changes specified; use a flag such as --mode or --setting")
	}
	settings, err := term.ParseSettings(f.settings)
	return &httpapi.BrokerChange{Mode: topology.Mode(f.mode), Settings: settings,
		Replicas: term.IfSet(cmd, "replicas", f.replicas), MinZones: term.IfSet(cmd, "min-zones", f.minZones),
		Flush: term.IfSet(cmd, "flush", f.flush), Promote: term.IfSet(cmd, "promote", f.promote)}, err
}

func (c *commands) alter() *cobra.Command {
	var f alterFlags
	cmd := &cobra.Command{
		Use:   "alter NAME... | --all",
		Short: "Change the replication mode or settings of RocketMQ brokers",
		Long:  alterHelp,
		Example: "  trine broker alter --all --mode dledger\n  trine broker alter broker-1 --mode sync --flush --promote\n" +
			"  trine broker alter --all --setting fileReservedTime=24",
		ValidArgsFunction: Complete(&c.Client),
	}
	change := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if f.all == (len(names) > 0) {
			return errors.New("specify either broker names or --all; for example: trine broker alter broker-1 --mode sync")
		}
		body, err := f.request(cmd)
		if err != nil {
			return err
		}
		brokers, err := c.find(slices.Compact(slices.Sorted(slices.Values(names)))...)
		if err != nil {
			return err
		}
		if len(brokers) == 0 {
			return errors.New("the cluster has no RocketMQ brokers; start a node with --broker")
		}
		var requests []remote.Request
		for _, b := range brokers {
			requests = append(requests, remote.Request{Method: http.MethodPatch, Path: route, Query: url.Values{"name": {b.Name}}, Body: body})
		}
		return change.Run(func(w io.Writer) {
			for _, b := range brokers {
				fmt.Fprintf(w, "Updated broker %q.\n", b.Name)
			}
			updated, _ := c.find(names...) // the change has succeeded even if this fails
			warn(updated)
		}, requests...)
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.all, "all", false, "change all brokers")
	flags.StringVar(&f.mode, "mode", "", "replication mode: single, async, sync, strict or dledger")
	flags.IntVar(&f.replicas, "replicas", 0, "replication factor, including the master")
	flags.BoolVar(&f.flush, "flush", false, "flush messages to disk before acknowledging them (SYNC_FLUSH, the default); "+
		"--flush=false selects ASYNC_FLUSH")
	flags.BoolVar(&f.promote, "promote", false, "let a synchronous slave take over when its master fails")
	flags.IntVar(&f.minZones, "min-zones", 0, "number of zones that must have a message before it is acknowledged")
	flags.StringArrayVar(&f.settings, "setting", nil, "broker setting as NAME=VALUE, such as fileReservedTime=24 (repeatable); "+
		"an empty value sets the default")
	term.Offer(cmd, "mode", "single", "async", "sync", "strict", "dledger")
	term.OfferSettings(cmd, topology.SettingNames()...)
	return cmd
}
