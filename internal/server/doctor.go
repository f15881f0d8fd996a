package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/node"
	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/server/doctor"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/tier/s3"
)

// DoctorCommand returns trine doctor.
func DoctorCommand() *cobra.Command {
	var from source
	var asking remote.Client
	var asJSON, all bool
	var bundle string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems with a node's configuration and host",
		Long: "Check a node's addresses, ports, certificates, OAuth keys, clocks, disk, resource limits and roles, and\n" +
			"whether large packets reach the other nodes. Suggest a fix for each problem. The node does not have to be running.\n" +
			"If keepalived moves the address of --load-balancer on this host, also check keepalived, HAProxy and conntrackd.\n\n" +
			"Run this command on the node's host, as root or as the user that runs the node. Without --config and --data,\n" +
			"it reads the package's " + packagedConfig + " and " + packagedEnvironment + ", if they exist. For another node, pass the\n" +
			"same configuration file, environment variables and flags as to trine serve.\n\n" +
			"The command connects only to the nodes of this cluster and their load balancer,\n" +
			"to the LDAP servers in auth_ldap.servers, where it binds with the service accounts and searches, and\n" +
			"with --tier-url to the bucket, where it writes, reads, lists and deletes one small object below the prefix.\n" +
			"As in trine serve, --http specifies the local node's listen address; it cannot be used to check a remote node.\n\n" +
			"Exit codes:\n" +
			"  0  all checks passed\n" +
			"  1  at least one warning\n" +
			"  2  at least one problem that prevents some or all clients from being served\n" +
			"  3  the configuration could not be read",
		Example: "  trine doctor\n  trine doctor --config trine.toml --all",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if from.findPackaged() {
				fmt.Fprintf(cmd.ErrOrStderr(), "Using %s.\n", from.file)
			}
			if from.file == packagedConfig {
				if err := importEnvironment(packagedEnvironment); err != nil {
					term.Warn("the node may have further settings: %v", err)
				}
			}
			now, err := from.read()
			if err != nil {
				return err
			}
			found := now.examine(&asking)
			if asJSON {
				err = term.JSON(cmd.OutOrStdout(), found)
			} else {
				doctor.Print(cmd.OutOrStdout(), found, all)
			}
			if err == nil && bundle != "" {
				err = writeBundle(bundle, now.patient(&asking).HTTP, found)
			}
			if err != nil {
				return err
			}
			return term.ExitCode(map[doctor.Level]int{doctor.OK: term.ExitOK, doctor.Warning: term.ExitDegraded,
				doctor.Problem: term.ExitCritical}[doctor.Worst(found)])
		},
	}
	from.flags(cmd)
	asking.LoginFlags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "output all checks as JSON")
	cmd.Flags().StringVar(&bundle, "bundle", "", "ZIP file for the status, events, settings, metrics and profiles of all nodes, without secrets")
	cmd.Flags().BoolVar(&all, "all", false, "also list the checks that passed")
	return cmd
}

// examine looks at the node that a configuration describes.
func (c *config) examine(asking *remote.Client) (found []doctor.Finding) {
	const about = "configuration"
	wrong := misspelled(os.Environ())
	for _, name := range slices.Sorted(maps.Keys(wrong)) {
		found = append(found, doctor.Finding{Level: doctor.Warning, About: about, What: "unknown environment variable " + name,
			Do: "rename it to " + wrong[name]})
	}
	err := errors.Join(c.asWitness(), c.check(), c.checkAuditFile())
	if err == nil {
		_, err = oauth.New(c.OAuth, slog.New(slog.DiscardHandler))
	}
	var chain auth.Chain
	if err == nil {
		chain, err = c.authChain()
	}
	var bucket *s3.Store
	if err == nil && c.usesBucket() {
		bucket, err = s3.Open(c.Tier.bucket())
	}
	if err != nil {
		return append(found, doctor.Finding{Level: doctor.Problem, About: about, What: "the node cannot start: " + err.Error(),
			Do: "correct the setting"})
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	defer term.Waiting("running checks")()
	node := c.patient(asking)
	node.Bucket = bucket
	node.Directory, node.LocalUsers = directoryOf(&chain), chain.AcceptsLocalUsers()
	node.CreatesRemoteGuest = node.LocalUsers && c.createsRemoteGuest()
	return append(found, doctor.Examine(ctx, node)...)
}

// createsRemoteGuest reports whether the node is new, and configured to accept guest:guest from the network.
func (c *config) createsRemoteGuest() bool {
	s := of[*amqp.Settings](c)
	return !c.alone() && !node.Formed(c.Data) && c.acceptsRemoteClients() && !slices.Contains(s.LoopbackUsers(), "guest") && s.KeepsDefaultUser()
}

// patient says of a node what the doctor has to know.
func (c *config) patient(asking *remote.Client) *doctor.Node {
	memory, _ := c.memoryMax() // checked before
	n := &doctor.Node{Number: c.Node, Data: c.Data, Advertise: c.Advertise, Reserve: diskReserve, Memory: memory,
		Machine: machineMemory(), Peers: map[int]string{}, Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA,
		ClientsCA: c.TLS.ClientsCA, OAuth: c.OAuth.Enabled(), LoadBalancer: c.LoadBalancer}
	peers, _ := c.peers() // likewise
	for id, at := range peers {
		n.Peers[int(id)] = at
	}
	for _, l := range c.listeners() {
		if *l.At == off || l.Optional && l.Key == "" {
			continue
		}
		one := doctor.Listener{Flag: l.Flag, At: *l.At, Told: cmp.Or(l.Told, c.about().Told(*l.At)), TLS: l.Secured}
		if l.Flag == "listen" {
			one.Told = c.linkAddress()
		}
		if l.Optional {
			n.Optional = append(n.Optional, one)
		} else {
			n.Listeners = append(n.Listeners, one)
		}
	}
	switch {
	case c.HTTP.Listen != off:
		asking.At = localAddress(cmp.Or(c.localConsole(), c.HTTP.Listen))
		n.HTTP = asking
	case c.HTTP.ListenTLS != off:
		asking.UseLocalTLS(localAddress(c.HTTP.ListenTLS), c.TLS.Cert)
		n.HTTP = asking
	}
	return n
}

// localAddress returns where this machine reaches one of its listeners.
func localAddress(listen string) string {
	host, port, _ := net.SplitHostPort(byNumber(listen))
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = loopback4
	}
	return net.JoinHostPort(host, port)
}
