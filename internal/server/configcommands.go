package server

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/haproxy"
	"trine/internal/cli/term"
	"trine/internal/protocol"
	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/server/setup"
	"trine/internal/service/auth/oauth"
)

// ConfigCommand returns trine config and its subcommands.
func ConfigCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Validate, show and import node configuration"}
	cmd.AddCommand(configCheckCommand(), configShowCommand(), configImportCommand(), configReferenceCommand(),
		haproxy.Command(plannedListeners))
	return cmd
}

// SetupCommand returns trine setup.
func SetupCommand() *cobra.Command { return setup.Command(plannedListeners) }

func configCheckCommand() *cobra.Command {
	var from source
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Validate a node's configuration without starting the node",
		Long: "Validate the configuration file, environment variables and flags that `trine serve` would use, and the\n" +
			"files that they refer to. The exit code is 1 if any of them is invalid.\n\n" +
			"References within a definitions file, such as a queue's virtual host or a binding's exchange, are checked\n" +
			"only when a node imports the file.",
		Example: "  trine config check /etc/trine/trine.toml\n  trine config check --definitions definitions.json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if args[0] == "" || cmd.Flags().Changed("config") {
					return errors.New("specify one configuration file, either as the argument or with --config")
				}
				from.file = args[0]
			}
			c, err := from.readAndCheck()
			if err == nil {
				err = from.checkAsService(c.Data)
			}
			wrong := misspelled(os.Environ())
			if reported, ok := errors.AsType[unknownVariableError](err); ok {
				delete(wrong, reported.name)
			}
			for _, name := range slices.Sorted(maps.Keys(wrong)) {
				fmt.Fprintln(cmd.ErrOrStderr(), unknownVariableError{name, wrong[name]})
			}
			if err == nil {
				for _, warning := range c.authWarnings() {
					term.Warn("%s", warning)
				}
				fmt.Fprintln(cmd.OutOrStdout(), c.checkResult(from.file))
			}
			return err
		},
	}
	from.flags(cmd)
	return cmd
}

// readAndCheck returns the configuration, and an error if it or one of its files is invalid.
func (s *source) readAndCheck() (config, error) {
	c, err := s.read()
	if err == nil {
		err = c.check()
	}
	if err == nil {
		err = c.checkFiles()
	}
	return c, err
}

// checkResult describes what a successful check covered. file is the configuration file, if any.
func (c *config) checkResult(file string) string {
	definitions := of[*amqp.Settings](c).Definitions
	switch {
	case file == "" && definitions == "":
		return "flags and environment variables: ok (no configuration file or definitions file was specified)"
	case file == "":
		return "flags, environment variables and " + definitions + ": ok"
	case c.emptyFile:
		return file + ": ok, but the file is empty (no settings); all defaults apply unless flags or environment variables override them"
	}
	return file + ": ok"
}

// checkFiles reads the files that the configuration names, as a node does when it starts.
func (c *config) checkFiles() error {
	log := slog.New(slog.DiscardHandler)
	if _, err := c.TLS.nodes(log); err != nil {
		return err
	}
	if _, err := c.TLS.clients(log); err != nil {
		return err
	}
	if _, err := oauth.New(c.OAuth, log); err != nil {
		return err
	}
	if _, err := c.authChain(); err != nil {
		return err
	}
	if err := c.checkAuditFile(); err != nil {
		return err
	}
	if _, err := c.tierOptions(); err != nil {
		return err
	}
	if _, _, err := c.secret(); err != nil {
		return err
	}
	if _, err := c.previousSecret(); err != nil {
		return err
	}
	for _, p := range c.protocols {
		if f, is := p.(protocol.WithFiles); is {
			if err := f.CheckFiles(); err != nil {
				return err
			}
		}
	}
	return nil
}

// effective returns the configuration that a file, the environment and flags give together.
func effective(file string, given *pflag.FlagSet) (config, error) {
	c := preset()
	err := c.load(file, given)
	return c, err
}

func configShowCommand() *cobra.Command {
	var file string
	var all, asJSON bool
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Show the effective settings of a node and where they come from",
		Example: "  trine config show --config /etc/trine/trine.toml\n" +
			"  trine config show --all",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := effective(file, pflag.NewFlagSet("", pflag.ContinueOnError))
			if err != nil {
				return err
			}
			c.Tier.hideSecrets()
			if asJSON {
				all := c.values()
				for key := range all {
					if name, ok := strings.CutPrefix(key, "amqp.settings."); ok && amqp.IsPassword(name) {
						all[key] = "..."
					}
				}
				return term.PrintJSON(all)
			}
			return c.show(cmd.OutOrStdout(), all)
		},
	}
	cmd.Flags().StringVar(&file, "config", os.Getenv(configVariable), "configuration file (TOML)")
	cmd.Flags().BoolVar(&all, "all", false, "include settings that have their default value")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output all settings as JSON")
	return cmd
}

// show prints settings as lines of a configuration file.
func (c *config) show(to io.Writer, all bool) error {
	standard := preset()
	defaults, fields := standard.fields(), c.fields()
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		value, err := tomlValue(fields[key].Interface())
		if err != nil {
			return err
		}
		without, err := tomlValue(defaults[key].Interface())
		if err != nil {
			return err
		}
		_, isSet := os.LookupEnv(variable(key))
		from := ""
		switch {
		case isSet:
			from = "  # from " + variable(key)
		case c.bound[key]:
			from = "  # host from bind"
		case value == without && !all:
			continue
		case value == without:
			from = "  # default"
		}
		if _, err := fmt.Fprintf(to, "%s = %s%s\n", key, value, from); err != nil {
			return err
		}
	}
	return nil
}

// tomlValue returns a value as it stands in a configuration file.
func tomlValue(v any) (string, error) {
	if s, ok := v.(protocol.Borrowed); ok {
		flat := s.Flat()
		parts := make([]string, 0, len(flat))
		for _, name := range slices.Sorted(maps.Keys(flat)) {
			if amqp.IsPassword(name) {
				flat[name] = "..."
			}
			parts = append(parts, fmt.Sprintf("%q = %q", name, flat[name]))
		}
		return "{" + strings.Join(parts, ", ") + "}", nil
	}
	b, err := toml.Marshal(map[string]any{"v": v})
	if err != nil {
		return "", err
	}
	_, value, ok := strings.Cut(strings.TrimSpace(string(b)), "= ")
	if !ok {
		return "", fmt.Errorf("cannot encode a setting of type %T as TOML", v)
	}
	if !strings.ContainsAny(value, "\"\\") {
		value = strings.ReplaceAll(value, "'", "\"")
	}
	return value, nil
}
