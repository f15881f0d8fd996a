package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"trine/internal/journal/vfs"
	"trine/internal/node"
	"trine/internal/node/secret"
	"trine/internal/util/atomicfile"
	"trine/internal/util/textfile"
)

// secretName is the file in the data directory that holds the secret of the cluster's nodes,
// and secretVariable may hold it instead of the file that --secret-file names.
const (
	secretName     = "secret"
	secretVariable = "TRINE_SECRET"

	previousSecretVariable = "TRINE_PREVIOUS_SECRET" // the alternative to --previous-secret-file
)

// guard says how nodes know each other.
type guard struct {
	server, client *tls.Config           // nil: they do not
	roots          func() *x509.CertPool // who signs certificates of nodes; nil: nobody
	plain          bool                  // those that speak no TLS are taken, too
	noCluster      error                 // why no cluster may be formed so; nil: it may

	fresh string // a secret that the data directory does not hold yet
}

// guard decides by what the operator gave, by the data directory, and by who can reach
// --listen: what nobody outside this machine can reach needs no secret.
func (c *config) guard(log *slog.Logger) (g guard, err error) {
	if c.TLS.CA != "" {
		return c.TLS.nodes(log)
	}
	near, formed := loopback(c.Listen), node.Formed(c.Data)
	peers, err := c.peers()
	if err != nil {
		return g, err
	}
	text, given, err := c.secret()
	if err != nil {
		return g, err
	}
	previous, err := c.previousSecret()
	if err != nil {
		return g, err
	}
	for _, file := range []string{c.SecretFile, c.PreviousSecretFile} {
		if info, err := os.Stat(file); err == nil && info.Mode().Perm()&0o004 != 0 {
			log.Warn("cluster secret file is readable by all users; restrict it with chmod 600", "file", file)
		}
	}
	if text == "" && c.SecretOptional {
		return g, errors.New("--secret-optional requires a secret: set --secret-file or TRINE_SECRET")
	}
	if text == "" && len(peers) == 0 && !formed {
		if text, err = makeSecret(c.Data); err != nil {
			return g, err
		}
	}
	if text != "" {
		if previous == "" {
			g.server, g.client = secret.TLS(decodeSecret(text))
		} else {
			log.Warn("previous cluster secret is still accepted; restart without it once all nodes have the new one")
			g.server, g.client = secret.RotatingTLS(decodeSecret(text), previous)
		}
		g.plain = c.SecretOptional || near && !given
		if given {
			g.fresh = text
		}
		return g, nil
	}
	switch {
	case near:
	case formed:
		log.Warn("cluster has no secret: anyone who can reach --listen can join and administer it; restart each node "+
			"with --secret-file and --secret-optional, then restart each node without --secret-optional", "listen", c.Listen)
	default:
		g.noCluster = fmt.Errorf("--listen %s is reachable from other hosts, so a new cluster requires node authentication: "+
			"set --tls-ca, or generate a secret with trine secret new and pass it to every node with --secret-file or "+
			secretVariable, c.Listen)
	}
	return g, nil
}

// secret gives the cluster's secret, "" where this node has none, and whether it was given
// with this start.
func (c *config) secret() (text string, given bool, err error) {
	text, err = readSecret("--secret-file", c.SecretFile, secretVariable)
	if err != nil {
		return "", true, err
	}
	if text == "" {
		return keptSecret(c.Data)
	}
	return text, true, nil
}

// previousSecret returns the decoded secret that a rotation replaces, or "" if there is no rotation.
func (c *config) previousSecret() (string, error) {
	previous, err := readSecret("--previous-secret-file", c.PreviousSecretFile, previousSecretVariable)
	if err != nil || previous == "" {
		return "", err
	}
	current, given, err := c.secret()
	if err != nil {
		return "", err
	}
	if !given || decodeSecret(current) == decodeSecret(previous) {
		return "", errors.New("--previous-secret-file or TRINE_PREVIOUS_SECRET requires a different, new secret " +
			"in --secret-file or TRINE_SECRET")
	}
	return decodeSecret(previous), nil
}

// readSecret returns the secret in a flag's file, or else in an environment variable. It returns "" if neither is set.
func readSecret(flag, file, variable string) (string, error) {
	from, text := "$"+variable, os.Getenv(variable)
	if file != "" {
		b, err := textfile.ReadRaw(file)
		if err != nil {
			return "", fmt.Errorf("%s: %w", flag, err)
		}
		from, text = file, string(b)
	} else if text == "" {
		return "", nil
	}
	text, err := secret.Clean(text)
	if err != nil {
		return "", fmt.Errorf("read secret from %s: %w", from, err)
	}
	return text, nil
}

// decodeSecret returns a secret as the text that an editor shows. It returns a binary secret unchanged.
func decodeSecret(raw string) string {
	text := strings.TrimFunc(textfile.DecodeSecret([]byte(raw)), func(r rune) bool {
		return unicode.IsSpace(r) || r == unicode.ReplacementChar // secret.Clean can remove half of a UTF-16 line feed
	})
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) || r == unicode.ReplacementChar }
	if len(text) < secret.BytesMin || strings.ContainsFunc(text, isBinary) {
		return raw
	}
	return text
}

func keptSecret(dir string) (text string, given bool, err error) {
	name := filepath.Join(dir, secretName)
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	if err == nil {
		text, err = secret.Clean(string(b))
	}
	if err != nil {
		return "", false, fmt.Errorf("read secret from %s: %w", name, err)
	}
	return text, false, nil
}

// makeSecret draws the secret of a cluster that begins with this node.
func makeSecret(dir string) (string, error) {
	text := secret.New()
	return text, writeSecret(dir, text)
}

// keep writes a secret that was given to the data directory, from where trine secret shows
// it, and later starts take it.
func (g *guard) keep(dir string) error {
	if old, _, err := keptSecret(dir); g.fresh == "" || err == nil && old == g.fresh {
		return nil
	}
	return writeSecret(dir, g.fresh)
}

func writeSecret(dir, text string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	name := filepath.Join(dir, secretName)
	f, err := atomicfile.Stage(name, []byte(text+"\n"), 0o600)
	if err == nil {
		vfs.InheritOwner(f.Name())
		err = atomicfile.Commit(f, name)
	}
	if err != nil {
		return fmt.Errorf("write secret: %w", err)
	}
	return nil
}

// loopback says that only this machine can reach an address.
func loopback(at string) bool {
	a, err := net.ResolveTCPAddr("tcp", at)
	return err == nil && a.IP.IsLoopback()
}

// SecretCommand returns trine secret and its subcommands.
func SecretCommand() *cobra.Command {
	data := ""
	show := &cobra.Command{
		Use:   "secret",
		Short: "Show or generate the cluster secret",
		Long: "Show the cluster secret stored in a node's data directory. Nodes use the secret to authenticate each other.\n" +
			"Pass it to a new node with `trine serve --secret-file FILE` or in $" + secretVariable + ".",
		Example: "  trine secret                     # show the local node's secret\n" +
			"  trine secret new > FILE          # generate a secret for a new cluster",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, _, err := keptSecret(data)
			switch {
			case err != nil || text != "":
			case node.Formed(data):
				err = fmt.Errorf("no secret found in %s: this node runs without a cluster secret, as do the nodes of "+
					"trine dev and those with --tls-ca", data)
			default:
				err = fmt.Errorf("no secret found in %s: specify a node's data directory with --data, or generate a "+
					"secret with trine secret new", data)
			}
			if err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	show.Flags().StringVar(&data, "data", standard("", 0).Data, "data directory of the node")
	show.AddCommand(&cobra.Command{
		Use:   "new",
		Short: "Generate a cluster secret",
		Long:  "Generate a random cluster secret and print it. The secret is not stored.",
		Args:  cobra.NoArgs,
		Run:   func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), secret.New()) },
	}, kubernetesSecretCommand())
	return show
}
