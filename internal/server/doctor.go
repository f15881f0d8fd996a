package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/server/doctor"
)

// DoctorCommand returns trine doctor.
func DoctorCommand() *cobra.Command {
	var from source
	var asking remote.Client
	var asJSON, all bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Look for what keeps a node from serving well, and say what to do about it",
		Long: "Look for what keeps a node from serving well, and say what to do about it: addresses and ports,\n" +
			"certificates, clocks, the disk, limits and roles. Run it on the node's machine, running or not, as the user that\n" +
			"the node runs as, with the same file, variables and flags. It asks only this node and those of its cluster.\n\n" +
			"The exit code is that of trine check:\n" +
			"  0  all is well\n" +
			"  1  it serves, and something will be worse than it need be\n" +
			"  2  some or all clients are not served\n" +
			"  3  the configuration cannot be read",
		Example: "  trine doctor --config /etc/trine/trine.toml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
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
			if err != nil {
				return err
			}
			return term.ExitCode(map[doctor.Level]int{doctor.OK: term.ExitOK, doctor.Warning: term.ExitDegraded,
				doctor.Problem: term.ExitCritical}[doctor.Worst(found)])
		},
	}
	from.flags(cmd)
	asking.LoginFlags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON, with all that was looked at")
	cmd.Flags().BoolVar(&all, "all", false, "list also what is well")
	return cmd
}

// examine looks at the node that a configuration describes.
func (c *config) examine(asking *remote.Client) (found []doctor.Finding) {
	const about = "configuration"
	wrong := misspelled(os.Environ())
	for _, name := range slices.Sorted(maps.Keys(wrong)) {
		found = append(found, doctor.Finding{Level: doctor.Warning, About: about, What: name + " is no setting",
			Do: "write " + wrong[name]})
	}
	if err := errors.Join(c.asWitness(), c.check()); err != nil {
		return append(found, doctor.Finding{Level: doctor.Problem, About: about, What: "the node does not start: " + err.Error(),
			Do: "change that setting"})
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	defer term.Waiting("looking")()
	return append(found, doctor.Examine(ctx, c.patient(asking))...)
}

// patient says of a node what the doctor has to know.
func (c *config) patient(asking *remote.Client) *doctor.Node {
	memory, _ := c.memoryMax() // checked before
	n := &doctor.Node{Number: c.Node, Data: c.Data, Advertise: c.Advertise, Reserve: diskReserve, Memory: memory,
		Machine: machineMemory(), Peers: map[int]string{}, Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA,
		ClientsCA: c.TLS.ClientsCA}
	peers, _ := c.peers() // likewise
	for id, at := range peers {
		n.Peers[int(id)] = at
	}
	for _, l := range c.listeners() {
		if *l.At == off || l.Optional {
			continue
		}
		one := doctor.Listener{Flag: l.Flag, At: *l.At, Told: cmp.Or(l.Told, c.about().Told(*l.At)), TLS: l.Secured}
		if l.Flag == "listen" {
			one.Told = c.linkAddress()
		}
		n.Listeners = append(n.Listeners, one)
	}
	if c.HTTP.Listen != off {
		host, port, _ := net.SplitHostPort(byNumber(c.HTTP.Listen))
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = loopback4
		}
		asking.At = net.JoinHostPort(host, port)
		n.HTTP = asking
	}
	return n
}
