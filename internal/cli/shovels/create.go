package shovels

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/service/operation"
)

// settingFlags are the flags that set one key of the definition.
var settingFlags = []struct {
	flag, key, usage string
	typed            bool // the value may be a number
}{
	{"src-queue", "src-queue", "queue to consume from; declared if it does not exist", false},
	{"src-exchange", "src-exchange", "exchange to copy messages from, instead of a queue", false},
	{"src-exchange-key", "src-exchange-key", "binding key for --src-exchange", false},
	{"dest-queue", "dest-queue", "queue to publish to; declared if it does not exist", false},
	{"dest-exchange", "dest-exchange", "exchange to publish to (default: each message's own)", false},
	{"dest-exchange-key", "dest-exchange-key", "routing key to publish with (default: each message's own)", false},
	{"ack-mode", "ack-mode", "when to acknowledge at the source: on-confirm (default), on-publish or no-ack", false},
	{"delete-after", "src-delete-after", "number of messages after which the shovel deletes itself, or queue-length", true},
}

func (c *commands) create() *cobra.Command {
	var settings []string
	var replace bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create and start a shovel",
		Long: "Create and start a shovel. An end without a URI is in this cluster, in the virtual host of --vhost, and uses\n" +
			"your permissions. To keep a password out of the shell's history, read the URI from a file or standard input.",
		Example: "  trine shovel create retry --src-queue failed --dest-queue jobs --delete-after queue-length\n" +
			"  trine shovel create orders --src-uri-file old-broker.txt --src-queue orders --dest-queue orders\n" +
			"  trine shovel create audit --src-exchange events --src-exchange-key '#' --dest-queue audit --set src-prefetch-count=100",
		Args: term.OneArg("NAME", "retry --src-queue failed --dest-queue jobs"),
	}
	for _, end := range [][2]string{{"src", "source"}, {"dest", "destination"}} {
		cmd.Flags().StringArray(end[0]+"-uri", nil, "AMQP URI of the "+end[1]+" (repeatable; default: this cluster)")
		cmd.Flags().String(end[0]+"-uri-file", "", "file with the "+end[1]+"'s URIs, one per line, or - for standard input")
		cmd.MarkFlagsMutuallyExclusive(end[0]+"-uri", end[0]+"-uri-file")
	}
	for _, f := range settingFlags {
		cmd.Flags().String(f.flag, "", f.usage)
	}
	cmd.Flags().StringArrayVar(&settings, "set", nil, "any other shovel setting as NAME=VALUE, where VALUE may be JSON (repeatable)")
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the shovel if it exists")
	term.AllowEmpty(cmd.Flags(), "src-exchange-key", "dest-exchange", "dest-exchange-key")
	ch := c.Changer(cmd, remote.Creates|remote.Destroys)
	cmd.MarkFlagsMutuallyExclusive("replace", "if-not-exists")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		value, err := c.definition(cmd, settings)
		if err != nil {
			return err
		}
		if _, err := shovel.Parse(args[0], value); err != nil {
			return fmt.Errorf("invalid shovel: %w", err)
		}
		return validationError(ch.Run(func(w io.Writer) {
			result := "Created"
			if replace && !slices.ContainsFunc(ch.Plan.Changes, func(c operation.Change) bool { return c.Action == operation.Create }) {
				result = "Replaced"
			}
			fmt.Fprintf(w, "%s shovel %q. To see whether it has connected, run trine shovel list.\n", result, args[0])
		}, remote.Request{Method: http.MethodPut, Path: c.parameter(args[0]), Query: remote.CreateOnly(!replace),
			Body: map[string]any{"value": value}, Explain: remote.Advise("shovel %q already exists; add --replace to change it", args[0])}))
	}
	return cmd
}

// definition returns the parameter's value that the flags describe.
func (c *commands) definition(cmd *cobra.Command, settings []string) (map[string]any, error) {
	value := map[string]any{}
	if cmd.Flag("src-uri-file").Value.String() == "-" && cmd.Flag("dest-uri-file").Value.String() == "-" {
		return nil, errors.New("only one of --src-uri-file and --dest-uri-file can read standard input")
	}
	for _, key := range []string{"src-uri", "dest-uri"} {
		var err error
		if value[key], err = c.uris(cmd, key); err != nil {
			return nil, err
		}
	}
	for _, f := range settingFlags {
		if given := cmd.Flag(f.flag); given.Changed && f.typed {
			value[f.key] = remote.Value(given.Value.String())
		} else if given.Changed {
			value[f.key] = given.Value.String()
		}
	}
	more, err := remote.Arguments("set", settings)
	maps.Copy(value, more)
	return value, err
}

// uris returns the value for src-uri or dest-uri.
func (c *commands) uris(cmd *cobra.Command, flag string) (any, error) {
	uris, _ := cmd.Flags().GetStringArray(flag) // create defines it
	if file := cmd.Flag(flag + "-file"); file.Changed {
		var err error
		if uris, err = term.ReadURIs(cmd, file.Name); err != nil {
			return nil, err
		}
	}
	switch len(uris) {
	case 0:
		return client.LocalURI(c.vhost).String(), nil
	case 1:
		return uris[0], nil
	}
	list := make([]any, len(uris))
	for i, uri := range uris {
		list[i] = uri
	}
	return list, nil
}

// validationError shortens RabbitMQ's multi-line response to an invalid parameter.
func validationError(err error) error {
	var refusal *remote.Refusal
	if errors.As(err, &refusal) {
		if reason, ok := strings.CutPrefix(refusal.Reason, "Validation failed"); ok {
			return fmt.Errorf("invalid shovel: %s", term.Text(strings.TrimSpace(reason)))
		}
	}
	return err
}
