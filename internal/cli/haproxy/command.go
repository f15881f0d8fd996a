package haproxy

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// options are the flags that affect the configuration.
type options struct {
	address   string // what clients connect to
	bind      string // what HAProxy listens on
	container bool
	followed  bool // the follower keeps the file up to date
}

// Command returns trine config haproxy. planned derives the nodes' listeners from the file of --from-config.
func Command(planned func(file string) ([]admin.NodeListeners, error)) *cobra.Command {
	var (
		client remote.Client
		o      options
		output string
		file   string
		follow bool
		nodes  int
		wait   time.Duration
	)
	cmd := &cobra.Command{
		Use:   "haproxy",
		Short: "Generate an HAProxy configuration for the running cluster",
		Long: "Print a complete configuration for HAProxy 2.6 or later that offers all client listeners at one address.\n" +
			"Start the nodes with --load-balancer, so that they advertise that address. Comments at the top list the\n" +
			"required node settings, and the command warns if the current ones differ.\n\n" +
			"Generate the configuration again after you add a node, a listener or a RocketMQ broker. On machines that were\n" +
			"set up with trine setup, the service trine-haproxy does that with --follow.",
		Example: "  trine config haproxy --http 10.0.0.1 --output /etc/haproxy/haproxy.cfg\n" +
			"  trine config haproxy --container --nodes 3 --wait 5m --http trine-1,trine-2,trine-3",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if follow {
				return followCluster(output)
			}
			listeners := func() ([]admin.NodeListeners, error) { return awaitNodes(&client, nodes, wait) }
			if file != "" {
				listeners = func() ([]admin.NodeListeners, error) { return planned(file) }
			}
			return generate(listeners, o, output)
		},
	}
	client.Flags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.address, "address", "", "host name or IP address that clients connect to (default: the nodes' --load-balancer)")
	f.StringVar(&o.bind, "bind", "", "IP address that HAProxy listens on and connects to the nodes from (default: --address)")
	f.BoolVar(&o.container, "container", false, "configure HAProxy for its own container: listen on all addresses, and follow the nodes' DNS records")
	f.StringVar(&output, "output", "", "file to write instead of standard output")
	f.IntVar(&nodes, "nodes", 1, "minimum number of nodes that must have joined the cluster, not counting witnesses")
	term.DurationVar(f, &wait, "wait", 0, "time to wait for the cluster and for --nodes, such as 5m")
	f.StringVar(&file, "from-config", "", "configuration file of one node to read instead of asking the cluster; all its peers "+
		"are assumed to have the same settings")
	f.BoolVar(&follow, "follow", false, "keep running, update --output whenever the cluster changes, and reload HAProxy; "+
		"requires root, and the packaged node on the same machine")
	for _, flag := range []string{"http", "nodes", "wait", "from-config", "address", "bind", "container"} {
		cmd.MarkFlagsMutuallyExclusive("follow", flag)
	}
	for _, flag := range []string{"http", "nodes", "wait"} {
		cmd.MarkFlagsMutuallyExclusive("from-config", flag)
	}
	return cmd
}

// generate writes the configuration to a file, or to standard output.
func generate(listeners func() ([]admin.NodeListeners, error), o options, output string) error {
	cluster, err := listeners()
	if err != nil {
		return err
	}
	p, err := newPlan(cluster, o)
	if err != nil {
		return err
	}
	for _, warning := range p.warnings {
		term.Warn("%s", warning)
	}
	if output != "" {
		return os.WriteFile(output, []byte(p.String()), 0o644)
	}
	_, err = fmt.Fprint(term.Stdout, p)
	return err
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// IsHost reports whether s is a host name or a specific IP address, without a port.
func IsHost(s string) bool {
	if ip, err := netip.ParseAddr(s); err == nil {
		return !ip.IsUnspecified() && ip.Zone() == ""
	}
	return hostName.MatchString(s)
}

func (o *options) check() error {
	if o.address != "" && !IsHost(o.address) {
		return fmt.Errorf("invalid --address %q: expected a host name or IP address without a port", o.address)
	}
	if o.bind == "" {
		return nil
	}
	ip, err := netip.ParseAddr(o.bind)
	if err != nil || ip.Zone() != "" {
		return fmt.Errorf("invalid --bind %q: expected an IP address without a port", o.bind)
	}
	if ip.IsUnspecified() && !o.container {
		return errors.New("--bind must be a specific IP address, unless you use --container")
	}
	return nil
}

// awaitNodes returns the nodes' listeners once the cluster responds and has at least count nodes.
func awaitNodes(client *remote.Client, count int, wait time.Duration) ([]admin.NodeListeners, error) {
	deadline := time.Now().Add(wait)
	for {
		var nodes []admin.NodeListeners
		err := client.Call("GET", "listeners", nil, nil, &nodes)
		// The first metadata lists all peers, also those that have not joined yet.
		joined := slices.DeleteFunc(slices.Clone(nodes), func(n admin.NodeListeners) bool { return len(n.Addresses) == 0 })
		if err == nil && len(joined) < count {
			err = fmt.Errorf("the cluster has %s, but --nodes is %d", term.Count(len(joined), "node"), count)
		}
		if err == nil || !time.Now().Before(deadline) {
			return nodes, err
		}
		time.Sleep(min(time.Second, time.Until(deadline)))
		client.Anew()
	}
}
