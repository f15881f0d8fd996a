package links

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
	"trine/internal/util/textfile"
)

var kindsByScheme = map[string]links.Kind{
	"http": links.Standby, "https": links.Standby,
	"kafka": links.Kafka, "kafka+tls": links.Kafka,
	"amqp": links.RabbitMQ, "amqps": links.RabbitMQ,
}

const sourceHelp = "The scheme of --from determines the kind of link:\n\n" +
	"  https://, http://        a standby of another Trine cluster (its HTTP API)\n" +
	"  kafka+tls://, kafka://   a migration from Kafka\n" +
	"  amqps://, amqp://        a migration from RabbitMQ\n\n" +
	"With --from-user, the password is read from --from-password-file, from " + remote.SourcePasswordVariable + ",\n" +
	"from a prompt or from standard input. The nodes connect to the source, so --outbound-hosts must allow it."

// source contains the flags that specify how to reach the other cluster.
type source struct {
	links.Spec
	passwordFile, caFile, advertiseCAFile string
}

func (s *source) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&s.From, "from", nil, "URLs of the source's nodes, separated by commas")
	f.StringVar(&s.User, "from-user", "", "username for the source")
	f.StringVar(&s.passwordFile, "from-password-file", "", "file whose first line is the password of --from-user")
	f.StringVar(&s.Mechanism, "from-mechanism", "",
		"SASL mechanism (Kafka: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512; RabbitMQ: PLAIN, AMQPLAIN or EXTERNAL)")
	f.StringVar(&s.caFile, "from-ca", "", "PEM file with the source's CA certificate (default: the nodes' trust store)")
	f.StringVar(&s.CertFile, "from-cert", "", "client certificate for the source, in every node's --outbound-tls-dir")
	f.StringVar(&s.KeyFile, "from-key", "", "private key for --from-cert, in every node's --outbound-tls-dir")
	f.BoolVar(&s.AllowPlaintext, "allow-plaintext", false, "allow connections without TLS to other machines")
	f.StringVar(&s.Management, "management", "", "RabbitMQ: URL of the source's management API")
	f.BoolVar(&s.ServeReads, "serve-reads", false, "standby: accept clients while this cluster is read-only")
}

// resolve completes the spec with the kind, the contents of the files and the password. Only the update of a migration
// link needs no addresses.
func (s *source) resolve() (err error) {
	if len(s.From) > 0 || s.Kind == "" || s.Kind == links.Standby {
		if s.Kind, err = kindOf(s.From); err != nil {
			return err
		}
	}
	if s.CA, err = readPEM(s.caFile); err != nil {
		return err
	}
	if s.AdvertiseCA, err = readPEM(s.advertiseCAFile); err != nil {
		return err
	}
	s.Password, err = s.readPassword()
	return err
}

func kindOf(urls []string) (kind links.Kind, err error) {
	if len(urls) == 0 {
		return "", errors.New("--from is required; for example: --from https://east.example.com:15671")
	}
	for _, text := range urls {
		u, err := links.ParseURL(text)
		if err != nil {
			return "", fmt.Errorf("invalid --from: %w", err)
		}
		switch k := kindsByScheme[u.Scheme]; {
		case k == "":
			return "", fmt.Errorf("invalid --from %q (use https, http, kafka+tls, kafka, amqps or amqp)", text)
		case kind != "" && k != kind:
			return "", fmt.Errorf("invalid --from: %q and %q are different kinds of source", urls[0], text)
		default:
			kind = k
		}
	}
	return kind, nil
}

func readPEM(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := textfile.ReadPEM(file)
	switch {
	case err != nil:
		return "", err
	case strings.Contains(string(text), "PRIVATE KEY-----"):
		return "", fmt.Errorf("%s contains a private key; specify a file with only the CA certificate", file)
	case !strings.Contains(string(text), "-----BEGIN CERTIFICATE-----"):
		return "", fmt.Errorf("%s contains no PEM certificate", file)
	}
	return string(text), nil
}

func (s *source) readPassword() (string, error) {
	switch password := os.Getenv(remote.SourcePasswordVariable); {
	case s.User == "" && s.passwordFile != "":
		return "", errors.New("--from-password-file requires --from-user")
	case s.User == "":
		return "", nil
	case strings.Contains(s.User, ":") && s.Kind == links.Standby:
		return "", errors.New("--from-user takes only a name; specify the password with --from-password-file")
	case s.passwordFile != "":
		return term.PasswordFile(s.passwordFile)
	case password != "":
		return password, nil
	}
	password, err := term.Password(fmt.Sprintf("Password of %q on the source: ", s.User))
	if err != nil {
		return "", fmt.Errorf("%w; use --from-password-file or %s", err, remote.SourcePasswordVariable)
	}
	return password, nil
}

func (c *commands) create() *cobra.Command {
	var s source
	cmd := &cobra.Command{Use: "create NAME --from URL", Short: "Create a link that copies from another cluster",
		Long: "Create a link that copies from another cluster to this one. Without --topic or --queue, it copies\n" +
			"everything. A standby of a whole cluster must be empty, and the primary's users replace its own.\n\n" + sourceHelp,
		Example: "  trine link create dr --from https://east.example.com:15671 --from-user admin \\\n" +
			"      --advertise https://west.example.com:15671\n" +
			"  trine link create old-kafka --from kafka+tls://kafka.example.com:9093 --topic 'orders-*'\n" +
			"  trine link create old-rabbit --from amqps://mq.example.com --from-user admin --vhost shop \\\n" +
			"      --management https://mq.example.com:15671",
		Args: term.OneArg("a name for the link", "dr --from https://east.example.com:15671"),
	}
	ch := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if ch.Lenient() && s.User != "" && s.passwordFile == "" { // do not ask for a password that would not be used
			if err := c.Call(http.MethodGet, path(args[0]), nil, nil, nil); err == nil {
				return ch.RunAll()
			} else if !isMissing(err) {
				return err
			}
		}
		if err := s.resolve(); err != nil {
			return err
		}
		return c.store(ch, http.MethodPost, "links", admin.NewLink{Name: args[0], Spec: s.Spec}, "Created")
	}
	s.flags(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&s.Advertise, "advertise", nil, "standby: URLs at which the other cluster reaches this one")
	f.StringVar(&s.advertiseCAFile, "advertise-ca", "", "standby: PEM file with this cluster's CA certificate")
	f.StringArrayVar(&s.Topics, "topic", nil, "pattern of the topics to copy, such as 'orders-*' (repeatable)")
	f.StringArrayVar(&s.Queues, "queue", nil, "pattern of the queues to copy (repeatable)")
	f.StringVar(&s.VHost, "vhost", "", "virtual host of the queues to copy")
	return cmd
}

func (c *commands) update() *cobra.Command {
	var s source
	cmd := &cobra.Command{Use: "update NAME", Short: "Change the addresses and credentials of a link",
		Long: "Change the addresses and credentials of a link. The link restarts, and continues where it stopped. Its\n" +
			"selection cannot be changed.\n\n" +
			"A migration link keeps the settings that you omit. For a standby link, specify --from, the TLS flags and\n" +
			"--serve-reads again; it needs no login.\n\n" + sourceHelp,
		Example: "  trine link update old-kafka --from-user mirror --from-password-file password.txt\n" +
			"  trine link update dr --from https://east.example.com:15671 --from-ca new-ca.pem"}
	s.flags(cmd)
	return c.changing(cmd, 0, func(ch *remote.Changer, name string) error {
		current, err := c.get(name)
		if err != nil {
			return err
		}
		s.Kind = current.Kind
		if err := s.resolve(); err != nil {
			return err
		}
		return c.store(ch, http.MethodPut, path(name), s.Spec, "Updated")
	})
}

// store sends a link's definition, and prints the result.
func (c *commands) store(ch *remote.Changer, method, path string, definition any, past string) error {
	var s health.LinkStatus
	ch.Output = &s
	return ch.Run(func(w io.Writer) {
		fmt.Fprintf(w, "%s %s link %q. To follow its progress, run trine link status %s.\n", past, s.Kind, s.Name, s.Name)
		printWarnings(s.Warnings)
	}, remote.Request{Method: method, Path: path, Body: definition, Send: func(url.Values) error {
		defer term.Waiting("connecting to the source")()
		response, err := c.send(method, path, nil, definition)
		if err != nil {
			return err
		}
		return json.Unmarshal(response, &s)
	}})
}

func printWarnings(warnings []string) {
	for _, w := range warnings {
		term.Warn("%s", term.Text(w))
	}
}
