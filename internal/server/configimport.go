package server

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/server/configimport"
	"trine/internal/util/textfile"
)

func configImportCommand() *cobra.Command {
	var o configimport.Options
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Convert a rabbitmq.conf, server.properties or broker.conf to a Trine configuration",
		Long: "Convert a RabbitMQ, Kafka or RocketMQ configuration file and print the result, for use with\n" +
			"`trine serve --config`. Comments explain how each setting was converted. Passwords are omitted.\n\n" +
			"If a setting for authentication, authorization, TLS, cluster membership or retention has no equivalent\n" +
			"in Trine, the command marks it as unresolved in the output and exits with code 1. A node does not start\n" +
			"while its configuration has unresolved settings. To proceed without such a setting, delete the marked\n" +
			"line or repeat the import with --ignore.",
		Example: "  trine config import /etc/rabbitmq/rabbitmq.conf --password-file admin.password > trine.toml\n" +
			"  trine config import server.properties --ignore zookeeper.connect > trine.toml",
		Args: term.OneArg("a configuration file", "server.properties"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return importConfig(args[0], o, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.StringVar((*string)(&o.Broker), "from", "", "source broker: rabbitmq, kafka or rocketmq (default: detected from the file)")
	f.StringSliceVar(&o.Ignore, "ignore", nil, "unresolved settings to ignore; * matches any characters")
	f.StringVar(&o.PasswordFile, "password-file", "",
		"file to write the initial administrator's password to (mode 0600); generated if the source has no password")
	return cmd
}

func importConfig(name string, o configimport.Options, stdout, stderr io.Writer) (err error) {
	if o.PasswordFile != "" {
		if o.PasswordFile, err = filepath.Abs(o.PasswordFile); err != nil {
			return err
		}
	}
	r, err := configimport.ReadFile(name, o)
	if err != nil {
		return err
	}
	if r.NeedsPassword && o.PasswordFile != "" {
		if err := storePassword(o.PasswordFile, r.Password); err != nil {
			return fmt.Errorf("--password-file: %w", err)
		}
		fmt.Fprintf(stderr, "The initial administrator's password is in %s, and the username is %q. "+
			"Make sure that the user who runs the node can read the file.\n", o.PasswordFile, r.Administrator)
	}
	text := r.TOML(name)
	if _, err := stdout.Write(text); err != nil {
		return err
	}
	for _, l := range r.With(configimport.Warning) {
		fmt.Fprintf(stderr, "warning: %s\n", l)
	}
	if unresolved := r.With(configimport.Unresolved); len(unresolved) > 0 {
		return fmt.Errorf("these settings in %s have no equivalent in Trine:%s\n"+
			"Resolve them, or accept the difference with --ignore NAME", name, listLines(unresolved))
	}
	total, imported := 0, 0
	for _, l := range r.Lines {
		if l.Place != "" {
			total++
			if l.Status == configimport.Imported || len(l.Became) > 0 {
				imported++
			}
		}
	}
	fmt.Fprintf(stderr, "%s: imported %d of %d %s settings; see the comments in the output for details\n", name, imported, total, r.Broker)
	c := preset()
	if err = c.decodeFile("converted output", text); err == nil {
		err = c.check()
	}
	if err != nil {
		fmt.Fprintf(stderr, "warning: a node cannot start with this configuration yet: %v\n", err)
	}
	return nil
}

func listLines(lines []*configimport.Line) string {
	var b strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&b, "\n  %s", l)
	}
	return b.String()
}

// storePassword writes a password, or a generated one if it is empty, to a new file that only its owner can read.
// An existing file is never changed, and must be private and not contradict the password.
func storePassword(name, password string) error {
	if strings.ContainsAny(password, "\r\n") {
		return errors.New("the imported password contains a line break, which a password file cannot store")
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		text, err := textfile.Read(name, textfile.SmallMax)
		if stored, _, _ := strings.Cut(string(text), "\n"); err == nil && (stored == "" || password != "" && stored != password) {
			return fmt.Errorf("%s exists and does not contain the imported password; choose another file", name)
		}
		if err != nil {
			return err
		}
		info, err := os.Stat(name)
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			return fmt.Errorf("%s is accessible to other users (mode %04o); run chmod 600 on it, or choose another file",
				name, info.Mode().Perm())
		}
		return err
	}
	if err != nil {
		return err
	}
	_, err = f.WriteString(cmp.Or(password, rand.Text()) + "\n")
	return errors.Join(err, f.Close())
}
