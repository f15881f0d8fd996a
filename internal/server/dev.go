package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/launch"
	"trine/internal/protocol"
)

// devData is where trine dev keeps its nodes where nothing else is said.
const devData = "trine-data/dev"

// readyMax is how long the nodes may take until all serve.
const readyMax = 60 * time.Second

// devStopTimeout is how long a node may take to shut down gracefully.
const devStopTimeout = handOverMax + drainMax + 2*time.Second

// DevCommand returns trine dev and its subcommands.
func DevCommand() *cobra.Command {
	d := devCluster{}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster for development and failure testing",
		Long: "Run a local cluster with one process per node. Node N listens on 127.0.0.N with the standard ports.\n" +
			"If only 127.0.0.1 is available, as on macOS, all nodes listen on that address, and the port numbers\n" +
			"increase by 100 for each node. With --temporary, all nodes use free ports on the first address.\n\n" +
			"To configure the nodes, set TRINE_ environment variables, which they inherit, such as TRINE_MEMORY_MAX=1GB.\n" +
			"Settings that this command chooses, such as addresses and the log level, take precedence.\n\n" +
			"Use the subcommands in another terminal to kill, pause or restart nodes. Press Ctrl-C to stop the cluster.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return d.run() },
	}
	cmd.PersistentFlags().StringVar(&d.data, "data", devData, "directory for the nodes' data and logs")
	temporaryFlag(cmd, &d.temporary)
	cmd.Flags().IntVarP(&d.n, "nodes", "n", 3, "number of nodes, 1 to 9")
	cmd.Flags().IntVar(&d.replicas, "replicas", 0, replicasFlagHelp)
	cmd.Flags().StringVar(&d.base, "address", "127.0.0.1",
		"IP address of node 1; the other nodes use consecutive addresses")
	cmd.Flags().StringVar(&d.level, "log-level", "info", "log level of the nodes")
	d.tier = defaultTierConfig()
	d.tier.flags(cmd.Flags())
	for _, v := range []struct{ verb, short string }{
		{"kill", "Kill a node to simulate a crash (SIGKILL)"},
		{"pause", "Pause a node to simulate a hang (SIGSTOP)"},
		{"resume", "Resume a paused node (SIGCONT)"},
		{"stop", "Stop a node gracefully (SIGTERM)"},
		{"start", "Start a node that was killed or stopped"},
		{"pid", "Print the process ID of a node"},
	} {
		cmd.AddCommand(&cobra.Command{Use: v.verb + " N", Short: v.short,
			Long: v.short + ".\n\nN is the node ID. If the cluster was started with --data, specify the same directory.\n" +
				"If it was started with --temporary, specify the directory that it printed.",
			Args: term.OneArg("a node ID", "1"),
			RunE: func(_ *cobra.Command, args []string) error {
				end := term.Waiting("waiting for node " + args[0])
				out, err := control(d.data, v.verb, args[0])
				end()
				if err == nil && out != "" {
					term.Println(out)
				}
				return err
			}})
	}
	return cmd
}

// devCluster is the process of trine dev: it owns the nodes' processes.
type devCluster struct {
	data  string
	n     int
	base  string
	level string
	tier  tierConfig

	replicas  int
	temporary bool

	ports   []portReservations // of each node of a temporary cluster
	configs []config
	taken   []string // addresses that nodes do without: other programs listen there
	procs   launch.Cluster
	crashes chan string // messages about nodes that exited unexpectedly
}

func (d *devCluster) run() error {
	if d.n < 1 || d.n > 9 {
		return fmt.Errorf("invalid --nodes %d: must be between 1 and 9", d.n)
	}
	err := checkReplicas("replicas", d.replicas)
	if err != nil {
		return err
	}
	ctx, cancel := term.UntilInterrupted()
	defer cancel()
	if d.temporary {
		dir, err := newTemporaryDir()
		if err != nil {
			return err
		}
		defer dir.remove()
		d.data = dir.path
		signal.Ignore(syscall.SIGPIPE) // the test that reads the output may have exited
		ctx, cancel = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer cancel()
		stopWithParent()
	}
	if d.data, err = filepath.Abs(d.data); err != nil {
		return err
	}
	if err := os.MkdirAll(d.data, 0o750); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	if err := d.plan(); err != nil {
		return err
	}
	return d.supervise(ctx)
}

// supervise runs the planned nodes until ctx ends.
func (d *devCluster) supervise(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the trine executable: %w", err)
	}
	d.crashes = make(chan string, 16)
	for i := range d.configs {
		d.procs = append(d.procs, d.process(self, i))
	}
	desk, err := openDesk(d)
	if err != nil {
		return err
	}
	defer desk.close()
	defer d.stopAll()
	if err := d.procs.Start(); err != nil {
		return err
	}
	began := time.Now()
	end := term.Waiting("waiting for the nodes to become ready")
	err = d.procs.WaitReady(ctx, readyMax)
	end()
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	if d.temporary {
		if err := printAddresses(d.data, d.configs...); err != nil {
			return err
		}
		d.watch(ctx, term.Stderr)
		return nil
	}
	d.greet(time.Since(began))
	d.watch(ctx, term.Stdout)
	term.Println("stopping")
	return nil
}

// plan gives each node its configuration.
func (d *devCluster) plan() error {
	base := net.ParseIP(d.base).To4()
	if base == nil || int(base[3])+d.n-1 > 254 {
		return fmt.Errorf("invalid --address %q: expected the first of %d consecutive IPv4 addresses", d.base, d.n)
	}
	several := d.n == 1 || canListen(address(base, d.n-1))
	for i := range d.n {
		host, shift := address(base, i), 0
		if d.temporary {
			host = d.base
		} else if !several {
			host, shift = d.base, 100*i
		}
		c := standard(host, shift)
		c.Node, c.LogLevel, c.Tier, c.Replicas = i+1, d.level, d.tier, d.replicas
		c.Data = filepath.Join(d.data, fmt.Sprintf("node-%d", i+1))
		var err error
		if d.temporary {
			err = d.reservePorts(&c)
		} else {
			err = d.checkStandardPorts(&c, host, shift)
		}
		if err != nil {
			return err
		}
		d.configs = append(d.configs, c)
	}
	for i := range d.ports {
		d.ports[i].admitListeners()
	}
	common, err := d.secretFile()
	if err != nil {
		return err
	}
	for i := range d.configs {
		d.configs[i].SecretFile = common
		d.configs[i].Peers = launch.Peers(i+1, d.n, func(n int) string { return d.configs[n-1].Listen })
	}
	return nil
}

// reservePorts assigns free ports to a node. They stay reserved until this process exits, so that a killed node can return.
func (d *devCluster) reservePorts(c *config) error {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(flags)
	if err := c.useFreePorts(flags); err != nil {
		return err
	}
	var nodes []core.NodeID
	for i := range d.n {
		nodes = append(nodes, core.NodeID(i+1))
	}
	var ports portReservations
	if err := ports.assign(c, nodes); err != nil {
		return fmt.Errorf("node %d: %w", c.Node, err)
	}
	d.ports = append(d.ports, ports)
	return nil
}

// checkStandardPorts returns an error if a port that a node requires is in use, and enables its optional listeners.
func (d *devCluster) checkStandardPorts(c *config, host string, shift int) error {
	if err := c.enableOnRequest(host, shift); err != nil {
		return err
	}
	busy := (*busyError)(nil)
	if err := c.probe(); errors.As(err, &busy) {
		return fmt.Errorf("node %d: %s, or choose other addresses, for example with --address 127.0.1.1",
			c.Node, busy.stop())
	} else if err != nil {
		return fmt.Errorf("node %d: %w", c.Node, err)
	}
	for _, l := range c.places() {
		if l.Optional && bound(byNumber(*l.At)) != nil {
			d.taken = append(d.taken, *l.At)
		}
	}
	return nil
}

// enableOnRequest turns on the plaintext listeners that are usually off, such as MQTT's, if their ports are free.
func (c *config) enableOnRequest(host string, shift int) error {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(flags)
	for _, l := range c.onRequest() {
		at := net.JoinHostPort(host, strconv.Itoa(l.OnRequest+shift))
		if bound(at) != nil {
			at = off
		}
		if err := flags.Set(l.Flag, at); err != nil {
			return err
		}
	}
	return nil
}

// onRequest returns the plaintext listeners that trine dev enables in addition to the default ones.
func (c *config) onRequest() []protocol.Listener {
	return slices.DeleteFunc(c.listeners(), func(l protocol.Listener) bool { return l.OnRequest == 0 || l.Secured })
}

// secretFile gives the file with the nodes' secret, "" where nobody else can reach them.
func (d *devCluster) secretFile() (string, error) {
	if loopback(d.configs[0].Listen) {
		return "", nil
	}
	text, _, err := keptSecret(d.data)
	if err == nil && text == "" {
		_, err = makeSecret(d.data)
	}
	return filepath.Join(d.data, secretName), err
}

func address(base net.IP, i int) string {
	return net.IPv4(base[0], base[1], base[2], base[3]+byte(i)).String()
}

// canListen says whether the machine has an address.
func canListen(host string) bool {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return false
	}
	l.Close()
	return true
}

// args are the arguments of a node's process.
func (d *devCluster) args(i int) []string {
	c := &d.configs[i]
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(all)
	names := []string{"node", "data", "listen", "log-level"}
	if d.replicas != 0 {
		names = append(names, "replicas")
	}
	for _, l := range c.places() {
		if !l.Optional {
			names = append(names, l.Flag)
		}
	}
	args := []string{"serve", "--peers", strings.Join(c.Peers, ",")}
	for _, name := range names {
		args = append(args, "--"+name, all.Lookup(name).Value.String())
	}
	if c.SecretFile != "" {
		args = append(args, "--secret-file", c.SecretFile)
	}
	return append(args, c.Tier.args()...)
}

// process returns the process of the node with index i, not yet started.
func (d *devCluster) process(program string, i int) *launch.Process {
	c := &d.configs[i]
	p := &launch.Process{Name: fmt.Sprint("node ", c.Node), Program: program, Args: d.args(i), Log: c.Data + ".log",
		Env: launch.TestLoops(c.Node), HTTP: c.HTTP.Listen, OrphanSignal: syscall.SIGTERM}
	if d.temporary {
		p.OrphanSignal = syscall.SIGKILL
	}
	p.OnCrash = func(state *os.ProcessState) {
		select {
		case d.crashes <- fmt.Sprintf("Node %d exited (%v). See %s.", c.Node, state, p.Log):
		default:
		}
	}
	return p
}

func (d *devCluster) greet(took time.Duration) {
	term.Printf("Started %s in %.1f s. Clients can connect to any node:\n\n", term.Count(d.n, "node"), took.Seconds())
	for nodes := range slices.Chunk(d.configs, nodesPerTable) {
		term.Println(d.table(nodes))
	}
	var watched []string // The status must remain available while any node runs.
	for i := range d.configs {
		watched = append(watched, d.configs[i].HTTP.Listen)
	}
	data := ""
	if rel := d.data; !strings.HasSuffix(rel, devData) {
		data = " --data " + rel
	}
	term.Printf("Data and logs:    %s\n"+
		"Console:          http://%s\n"+
		"Inject a fault:   trine dev kill|pause|resume|stop|start N%s\n"+
		"Watch the status:\n  trine status --watch --http %s\n\n"+
		"Press Ctrl-C to stop the cluster.\n", d.data, d.configs[0].HTTP.Listen, data, strings.Join(watched, ","))
	if saved, err := remote.LoadContexts(); err == nil && saved.Active() != remote.LocalContext {
		term.Warn("the current context is %q, so commands without --http do not use this cluster; "+
			"to change that, run: trine context use %s", saved.Active(), remote.LocalContext)
	}
}

// nodesPerTable keeps a table of loopback addresses within 80 columns.
const nodesPerTable = 3

// table lists the client addresses of some nodes, with a row for each listener.
func (d *devCluster) table(nodes []config) string {
	header, rows := "  ", []string(nil)
	for i := range nodes {
		c := &nodes[i]
		header += fmt.Sprintf("\tnode %d", c.Node)
		usual := slices.DeleteFunc(c.places(), func(l protocol.Listener) bool { return l.OnRequest != 0 })
		for k, l := range append(usual, c.onRequest()...) {
			if i == 0 {
				title, _, _ := strings.Cut(l.Title, " (")
				rows = append(rows, "  "+title)
			}
			at := *l.At
			if slices.Contains(d.taken, at) {
				at = off
			}
			rows[k] += "\t" + at
		}
	}
	var b strings.Builder
	t := term.Columns(&b)
	fmt.Fprintf(t, "%s\n%s\n", header, strings.Join(rows, "\n"))
	t.Flush()
	return b.String()
}

// watch says what becomes of the processes until ctx ends.
func (d *devCluster) watch(ctx context.Context, out io.Writer) {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case text := <-d.crashes:
			fmt.Fprintln(out, text)
		case <-look.C:
			// Without its directory nobody could find this cluster again, or its data.
			if s, err := readState(d.data); err != nil || s.PID != os.Getpid() {
				fmt.Fprintf(out, "data directory %s was removed or replaced\n", d.data)
				return
			}
		}
	}
}

// stopAll stops every process that still runs, all at once.
func (d *devCluster) stopAll() {
	if d.temporary {
		d.procs.Kill() // their data is about to be removed
		return
	}
	if err := d.procs.Stop(syscall.SIGTERM, devStopTimeout); errors.Is(err, context.DeadlineExceeded) {
		slog.Warn("graceful shutdown timed out", "err", err)
	}
}
