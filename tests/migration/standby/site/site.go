// Package site starts the clusters of a standby link for tests. The test package's TestMain must call nodes.Main.
package site

import (
	"bytes"
	"context"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/server/certtest"
	"trine/internal/service/links"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

// Link is the name of the link that Follow creates.
const Link = "dr"

// Timeout is how long anything may take on a busy machine.
const Timeout = 90 * time.Second

const nodesMax = 3

var started atomic.Int32

// Site is a cluster whose nodes use the standard ports on their own loopback addresses.
type Site struct {
	*nodes.Servers
	CA string // the file with the CA of the HTTPS listeners; empty without TLS
}

// Options configure a Site.
type Options struct {
	Nodes int // 1 to 3
	TLS   bool
	Zones bool     // each node is in its own zone
	Flags []string // for trine serve

	Enable []string // listeners that are off by default, such as "mqtt"

	// Bucket, if set, is used for tiered storage. The nodes upload within 300 ms, and delete objects after 2 s.
	Bucket *s3test.Server

	// DefaultTimeout keeps the default failure timeout instead of setting nodes.LongFailureTimeout.
	DefaultTimeout bool
}

// Start starts a site, and kills it when the test ends.
func Start(t *testing.T, o Options) *Site {
	t.Helper()
	var hosts []string
	network, first := strings.TrimSuffix(nodes.Host(), "1"), 10+nodesMax*int(started.Add(1)%80)
	for i := range o.Nodes {
		hosts = append(hosts, fmt.Sprint(network, first+i))
	}
	s := &Site{}
	var cert, key string
	if o.TLS {
		authority := certtest.NewAuthority(t, "site")
		s.CA = authority.File
		cert, key = authority.Sign(1, pkix.Name{CommonName: "node"}, hosts...)
	}
	if o.Bucket != nil {
		o.Flags = append(append(o.Bucket.Flags(), "--unsafe-tier-fast", "--tier-upload-interval", "100ms"), o.Flags...)
	}
	s.Servers = nodes.NewServers(t, hosts, func(node *launch.Node) []string {
		node.Enable = o.Enable
		var flags []string
		if o.TLS {
			flags = append(flags, "--https", node.Host+":15671", "--tls-cert", cert, "--tls-key", key)
		}
		if o.Zones {
			flags = append(flags, "--rack", fmt.Sprint("zone-", node.ID))
		}
		return append(flags, o.Flags...)
	})
	if o.Bucket != nil {
		for _, p := range s.Nodes {
			p.Env = append(p.Env, o.Bucket.Env()...)
		}
	}
	s.Restart(t)
	if o.Nodes > 1 && !o.DefaultTimeout {
		s.SetFailureTimeout(t, nodes.LongFailureTimeout)
	}
	return s
}

// StartBucket starts an S3 server, and stops it when the test ends.
func StartBucket(t *testing.T) *s3test.Server {
	t.Helper()
	bucket := nodes.Must(s3test.Start())(t)
	t.Cleanup(bucket.Close)
	return bucket
}

// Kill kills all nodes.
func (s *Site) Kill() { s.Nodes.Kill() }

// KillNode kills one node, counted from 1.
func (s *Site) KillNode(node int) {
	s.Nodes[node-1].Signal(syscall.SIGKILL)
	_ = s.Nodes[node-1].Wait(context.Background()) // reports the signal
}

// Restart starts the nodes that are not running, and waits until all are ready, in whatever role.
func (s *Site) Restart(t *testing.T) {
	t.Helper()
	for _, p := range s.Nodes {
		if p.PID() == 0 {
			if err := p.Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, p := range s.Nodes {
		Eventually(t, func() error {
			if p.PID() == 0 {
				t.Fatalf("%s has exited: %s", p.Name, p.Output())
			}
			return s.Ready(i+1, "?replicas=in-sync")
		})
	}
}

// URLs returns the addresses for --from and --advertise.
func (s *Site) URLs() string {
	if s.CA == "" {
		return "http://" + strings.ReplaceAll(s.Addresses("15672", 0), ",", ",http://")
	}
	return "https://" + strings.ReplaceAll(s.Addresses("15671", 0), ",", ",https://")
}

// Try runs a trine command against the site as guest. It returns the standard output; an error includes the rest.
func (s *Site) Try(input string, args ...string) (string, error) {
	return s.TryContext(context.Background(), input, args...)
}

// TryContext is like Try, but kills the command when ctx ends.
func (s *Site) TryContext(ctx context.Context, input string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, s.Nodes[0].Program, args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	cmd.Env = append(os.Environ(), "TRINE_HTTP="+s.Addresses("15672", 0))
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("trine %s: %w: %s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

// Run is Try for a command that has no input and must succeed.
func (s *Site) Run(t *testing.T, args ...string) string {
	t.Helper()
	return s.Feed(t, "", args...)
}

// Feed is Try for a command that must succeed.
func (s *Site) Feed(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := s.Try(input, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// CreateArgs returns the command that makes s the standby of primary. It reads guest's password from its input.
func (s *Site) CreateArgs(primary *Site, flags ...string) []string {
	args := []string{"link", "create", Link, "--from", primary.URLs(), "--from-user", "guest", "--advertise", s.URLs()}
	if primary.CA != "" {
		args = append(args, "--from-ca", primary.CA)
	}
	if s.CA != "" {
		args = append(args, "--advertise-ca", s.CA)
	}
	return append(args, flags...)
}

// Follow makes s the standby of primary, and waits for the initial copy.
func (s *Site) Follow(t *testing.T, primary *Site, flags ...string) {
	t.Helper()
	s.Feed(t, "guest\n", s.CreateArgs(primary, flags...)...)
	s.AwaitCopied(t)
}

// AwaitCopied waits until a standby has all messages that were confirmed before the call.
func (s *Site) AwaitCopied(t *testing.T) {
	t.Helper()
	s.Run(t, "link", "status", Link, "--wait", Timeout.String())
}

// LinkStatus returns the status of the link.
func (s *Site) LinkStatus() (status links.Status, err error) {
	out, err := s.Try("", "link", "status", Link, "--json")
	if err != nil {
		return status, err
	}
	return status, json.Unmarshal([]byte(out), &status)
}

// AwaitPhase waits until a node runs the link in the given phase, and returns its status.
func (s *Site) AwaitPhase(t *testing.T, phase string) (status links.Status) {
	t.Helper()
	Eventually(t, func() (err error) {
		if status, err = s.LinkStatus(); err == nil && (status.Phase != phase || status.Stale) {
			err = fmt.Errorf("the link is not running in phase %s: %+v", phase, status)
		}
		return err
	})
	return status
}

// Logs returns everything that the nodes have logged.
func (s *Site) Logs() string {
	files, _ := filepath.Glob(filepath.Join(s.Data, "*.log")) // the pattern is valid
	var all []byte
	for _, file := range files {
		text, _ := os.ReadFile(file) // a test that expects a line notices a missing file
		all = append(all, text...)
	}
	return string(all)
}

// Eventually waits until an attempt succeeds.
var Eventually = nodes.Poller{Timeout: Timeout, Interval: 100 * time.Millisecond}.Eventually
