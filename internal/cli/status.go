package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/util/ctxtime"
)

// clusterStatus is what trine status prints with --json.
type clusterStatus struct {
	health.Report
	Streams []streamStatus `json:"streams"`
	Warning string         `json:"warning,omitempty"` // why this may not be how it is now
	Growing []monitor.Look `json:"falling_behind"`
	Refused *int           `json:"refused_10m,omitempty"` // clients, within ten minutes
	// NoConsumers is set if Growing and Refused are incomplete, because nodes did not answer in time.
	NoConsumers bool `json:"consumers_missing,omitempty"`
}

// streamStatus adds to a stream what each copy lacks, by node; a node that could
// not be asked is missing.
type streamStatus struct {
	health.Stream
	Lag map[core.NodeID]core.Offset `json:"lag"`
}

// statusOptions are what trine status was asked for.
type statusOptions struct {
	watch, asJSON, all, atRisk bool
	prefix                     string
	wait                       time.Duration
	fits                       int // so many streams are listed unasked
}

// StatusCommand returns trine status.
func StatusCommand() *cobra.Command {
	var c client
	o := statusOptions{fits: 20}
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show cluster health, risks and next steps",
		Long: "Show cluster health, the impact of another failure, and the recommended next steps.\n\n" +
			"The output starts with the overall state: OK, DEGRADED (redundancy is reduced, or an unreplicated queue or\n" +
			"topic is unavailable) or CRITICAL (a replicated queue or topic is unavailable, or there is no quorum).\n" +
			"A replica counts toward redundancy only if it is up to date and its node can write to disk.\n\n" +
			"Problems that affect running nodes are listed first: a stalled, slow or full disk, or a broken\n" +
			"connection between nodes. If the cluster spans several zones (set with trine serve --rack), a table\n" +
			"shows the impact of losing each zone. With tiered storage, another shows the history that depends on\n" +
			"the bucket.\n\n" +
			"The output uses these labels:\n\n" +
			"  METADATA        the node's role in the cluster metadata: leader, voter or none (-)\n" +
			"  LEADERS         number of queues and partitions that the node leads\n" +
			"  REPLICAS        number of replicas on the node\n" +
			"  CATCHING UP     replicas that have not caught up or lag by at least 2 s, and their lag\n" +
			"  BACKLOG         queues and consumer groups whose consumers are not keeping up\n" +
			"  internal        state such as consumer offsets and MQTT sessions; --at-risk lists its streams\n\n" +
			"Individual queues and partitions are listed if you specify --all or --prefix, or if the cluster has\n" +
			"at most 20 of them. The list includes these columns:\n\n" +
			"  EPOCH           increases with every leader change\n" +
			"  REPLICAS (LAG)  the node of each replica, preferred leader first, with the replica's lag in\n" +
			"                  committed records (? if the node did not respond)\n\n" +
			"--all and --prefix add internal streams, and the internal names that --prefix and trine stream accept:\n\n" +
			"  kafka/TOPIC/N          Kafka partition\n" +
			"  amqp/q/VHOST/NAME      AMQP queue (the default virtual host, /, is written as %2F)\n" +
			"  rocket/TOPIC/BROKER/N  RocketMQ queue\n\n" +
			"You can query any node. If --http lists several nodes, the first one that is ready is used.\n" +
			"In scripts, use trine check and test its exit code.",
		Example: "  trine status --watch --http 127.0.0.2:15672,127.0.0.3:15672\n  trine status --wait 60s\n" +
			"  trine status --at-risk\n  trine status --prefix kafka/ --json",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if o.wait > 0 {
				return c.awaitOK(&o)
			}
			show := func() error {
				s, err := c.statusWithConsumers(&o)
				if err != nil {
					return err
				}
				return s.show(term.Stdout, &o)
			}
			if !o.watch {
				return show()
			}
			return every(time.Second, func() error {
				c.Anew()
				return show()
			})
		},
	}
	c.Flags(cmd)
	cmd.Flags().BoolVar(&o.watch, "watch", false, "refresh every second")
	cmd.Flags().BoolVar(&o.asJSON, "json", false, "output as JSON, including all queues and partitions")
	cmd.Flags().BoolVar(&o.all, "all", false, "list all queues and partitions")
	cmd.Flags().BoolVar(&o.atRisk, "at-risk", false, "list every queue and topic that would not survive a node failure")
	cmd.Flags().StringVar(&o.prefix, "prefix", "", "list the queues and partitions whose names start with this prefix")
	term.DurationVar(cmd.Flags(), &o.wait, "wait", 0, "maximum time to wait for the cluster to become healthy, apart from its links, "+
		"tiered storage, load balancer and authentication backends; fail if it does not")
	cmd.MarkFlagsMutuallyExclusive("watch", "wait")
	return cmd
}

// every calls show until a signal comes. An error is shown and tried again: the
// node that is asked may be the one that was just killed.
func every(d time.Duration, show func() error) error {
	ctx, stop := term.UntilInterrupted()
	defer stop()
	for {
		if err := show(); remote.PasswordRefused(err) {
			return err
		} else if err != nil {
			fmt.Fprintln(term.Stderr, "trine:", err)
		}
		if ctxtime.Sleep(ctx, d) != nil {
			return nil
		}
	}
}

// awaitOK asks until all is well, and shows what there is then, or at the end of the time.
func (c *client) awaitOK(o *statusOptions) error {
	end := term.Waiting("waiting for the cluster to become healthy")
	s, err := c.untilOK(o.wait, o)
	end()
	if s != nil {
		err = errors.Join(s.show(term.Stdout, o), err)
	}
	return err
}

// loginGrace is how long --wait allows a new cluster to import its users. It retries a refused login during that time
// if no directory can have seen the password. Otherwise, it retries once at the end, and only if it saw the node start.
const loginGrace = 5 * time.Second

func (c *client) untilOK(most time.Duration, o *statusOptions) (*clusterStatus, error) {
	notDenied, sawStart, retried := time.Now(), false, false
	for end := time.Now().Add(most); ; time.Sleep(min(500*time.Millisecond, time.Until(end))) {
		s, err := c.status(o)
		if remote.PasswordRefused(err) {
			if !sawStart || retried {
				return nil, err
			}
			retried = true
			time.Sleep(min(loginGrace, time.Until(end)))
			c.RetryPassword()
			continue
		}
		sawStart = sawStart || err != nil
		if !remote.AccessDenied(err) || c.ready() != nil {
			notDenied = time.Now()
		} else if time.Since(notDenied) > loginGrace {
			return nil, err
		}
		late := !time.Now().Before(end)
		switch {
		case err == nil && s.OKLocally() && len(s.Unanswered) == 0: // a node does not answer while it starts
			return s, nil
		case late && err != nil:
			return nil, fmt.Errorf("timed out after %v: %w", most, err)
		case late:
			return s, fmt.Errorf("the cluster did not become healthy within %v", most)
		}
		c.Anew()
	}
}

// internalStreamsMax is the number of internal streams that a small cluster can have. They are listed only on request.
const internalStreamsMax = 128

// status asks one node, and through it every living one for what its copies hold.
func (c *client) status(o *statusOptions) (*clusterStatus, error) {
	q := url.Values{}
	switch {
	case o.prefix != "":
		q.Set("streams", o.prefix)
	case o.asJSON || o.all:
		q.Set("streams_up_to", strconv.Itoa(math.MaxInt32))
	case o.fits > 0:
		q.Set("streams_up_to", strconv.Itoa(o.fits+internalStreamsMax))
	}
	if o.atRisk {
		q.Set("names", strconv.Itoa(1_000_000))
	}
	s := &clusterStatus{Streams: []streamStatus{}, Growing: []monitor.Look{}}
	if err := c.Call(http.MethodGet, "health", q, nil, &s.Report); err != nil {
		return nil, err
	}
	if !o.asJSON && !o.all && o.prefix == "" {
		s.Report.Streams = slices.DeleteFunc(s.Report.Streams, isInternal)
		if len(s.Report.Streams) > o.fits {
			s.Report.Streams = nil
		}
	}
	for _, one := range s.Report.Streams {
		s.Streams = append(s.Streams, streamStatus{one, lags(one.Members)})
	}
	if s.Old {
		s.Warning = "the node at " + c.At + " cannot reach a majority of the metadata voters; this status may be " +
			"stale, and no changes are possible until quorum is restored"
	}
	return s, nil
}

// statusWithConsumers is status with the consumers that fall behind, and the number of refused clients.
// It sends both requests at once, because each may have to wait for a node that hangs. With a password, the second
// request waits for the first, so that a wrong password is sent only once.
func (c *client) statusWithConsumers(o *statusOptions) (*clusterStatus, error) {
	if _, err := c.Base(); err != nil { // selects the node for both
		return nil, err
	}
	var all admin.Overview
	second, asked := *c, make(chan error, 1)
	overview := func() { asked <- second.Call(http.MethodGet, "overview", nil, nil, &all) }
	if !c.HasPassword() {
		go overview() // ends with the client's timeout
	}
	s, err := c.status(o)
	if err != nil {
		return s, err
	}
	if c.HasPassword() {
		overview()
	}
	if err := <-asked; err != nil {
		s.NoConsumers = os.IsTimeout(errors.Unwrap(err)) // a user who may not see them is not told each time
		return s, nil
	}
	s.Refused, s.NoConsumers = all.Refused, slices.Contains(all.Missing, "look") || slices.Contains(all.Missing, "refused_10m")
	s.Growing = slices.DeleteFunc(all.Look, func(l monitor.Look) bool { return l.Kind == "node" }) // they are in the node table
	return s, nil
}

// lags gives how many records each copy's committed end is behind the furthest.
func lags(ms []health.Member) map[core.NodeID]core.Offset {
	lag, most := map[core.NodeID]core.Offset{}, core.Offset(0)
	for _, m := range ms {
		if m.Committed != nil {
			lag[m.Node] = *m.Committed
			most = max(most, *m.Committed)
		}
	}
	for n := range lag {
		lag[n] = most - lag[n]
	}
	return lag
}

// show prints what was asked for.
func (s *clusterStatus) show(w io.Writer, o *statusOptions) error {
	if o.asJSON {
		return term.PrintJSON(s)
	}
	if o.watch {
		term.ClearScreen()
	}
	_, err := w.Write(s.screen(o))
	return err
}

// printLine prints a value as JSON on one line.
func printLine(v any) error { return json.NewEncoder(term.Stdout).Encode(v) }
