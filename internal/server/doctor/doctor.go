package doctor

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth/ldap"
	"trine/internal/service/tier/s3"
)

// Level says how bad a finding is.
type Level string

// The levels.
const (
	OK      Level = "ok"
	Warning Level = "warning" // it serves, and something will be worse than it need be
	Problem Level = "problem" // some or all clients are not served
)

// Finding is one thing that was looked at.
type Finding struct {
	Level Level  `json:"level"`
	About string `json:"about"` // configuration, addresses, network, certificates, oauth, ldap, users, clocks, disk, limits, roles, bucket, or a program
	What  string `json:"what"`
	Do    string `json:"do,omitempty"` // what to do about it
}

// Listener is an address at which the node is to listen.
type Listener struct {
	Flag string // that names it
	At   string
	Told string // what clients or other nodes are told; no host: the one that they called
	TLS  bool
}

// Node is what is known of a node by its configuration.
type Node struct {
	Number    int
	Data      string
	Listeners []Listener
	Optional  []Listener // skipped if their port is in use
	Advertise string
	Peers     map[int]string
	Reserve   int64 // bytes that must stay free on the disk
	Memory    int64 // that the process may use
	Machine   int64 // memory of the machine or its control group

	LoadBalancer string // host name or address; empty without one

	Cert, Key, CA, ClientsCA string

	OAuth bool // the node accepts OAuth tokens

	Directory  *ldap.Backend // nil without LDAP
	LocalUsers bool          // auth_backends includes internal

	CreatesRemoteGuest bool // the node is new, and nothing replaces or restricts guest

	Bucket *s3.Store // nil without tiered storage

	HTTP *remote.Client // asks the node; nil: it has no HTTP
}

// examination is one run.
type examination struct {
	*Node
	ctx     context.Context
	found   []Finding
	sockets []socket
	known   bool // whether the system tells them
	running int  // the node's process, or -1 where it runs and nobody may know its number; 0: it does not run
	waiting bool // it runs, but opens its ports for clients only when it has reached its peers

	peers   map[int]string      // the cluster addresses of the other nodes, without those found unreachable
	members []health.NodeHealth // nil if the node did not report them
}

// Examine looks at everything.
func Examine(ctx context.Context, n *Node) []Finding {
	e := &examination{Node: n, ctx: ctx, peers: map[int]string{}}
	for _, step := range []func(){e.addresses, e.optionalAddresses, e.balancerPorts, e.certificates, e.cluster, e.floatingAddress,
		e.oauthKeys, e.directory, e.initialUser, e.disk, e.limits, e.bucket} {
		step()
	}
	return e.found
}

func (e *examination) ok(about, format string, args ...any) {
	e.found = append(e.found, Finding{OK, about, fmt.Sprintf(format, args...), ""})
}

func (e *examination) warn(about, do, format string, args ...any) {
	e.found = append(e.found, Finding{Warning, about, fmt.Sprintf(format, args...), do})
}

func (e *examination) problem(about, do, format string, args ...any) {
	e.found = append(e.found, Finding{Problem, about, fmt.Sprintf(format, args...), do})
}

// Worst returns the highest level among findings.
func Worst(all []Finding) Level {
	order := []Level{OK, Warning, Problem}
	worst := 0
	for _, f := range all {
		worst = max(worst, slices.Index(order, f.Level))
	}
	return order[worst]
}

// Print writes findings, the worst first; what is well only where all is wanted.
func Print(w io.Writer, all []Finding, everything bool) {
	well := 0
	for _, level := range []Level{Problem, Warning, OK} {
		for _, f := range all {
			if f.Level != level {
				continue
			}
			if level == OK {
				if well++; !everything {
					continue
				}
			}
			fmt.Fprintf(w, "%-8s %-13s %s\n", f.Level, f.About, term.Text(f.What))
			if f.Do != "" {
				fmt.Fprintf(w, "%-22s -> %s\n", "", term.Text(f.Do))
			}
		}
	}
	switch {
	case well == len(all):
		fmt.Fprintf(w, "No problems found: %s passed.\n", term.Count(well, "check"))
	case !everything && well > 0:
		fmt.Fprintf(w, "%s passed; use --all to list every check.\n", term.Count(well, "other check"))
	}
}

// dialMax is how long an address may take to answer.
const dialMax = 2 * time.Second
