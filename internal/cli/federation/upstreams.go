package federation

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
	"trine/internal/protocol/rabbitmq/federation"
)

// parameter is an upstream or an upstream set.
type parameter struct {
	Component string `json:"component"`
	Name      string `json:"name"`
	Value     any    `json:"value"`
}

// component returns the parameter component and the noun for upstreams, or for upstream sets.
func component(isSet bool) (name, noun string) {
	if isSet {
		return federation.SetComponent, "upstream set"
	}
	return federation.UpstreamComponent, "upstream"
}

func (c *commands) upstreams() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "upstreams",
		Aliases: []string{"list", "ls"},
		Short:   "List upstreams and upstream sets",
		Long:    "List upstreams and upstream sets. The URIs are shown without credentials.",
		Example: "  trine federation upstreams --vhost shop",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]parameter, error) {
		all := []parameter{}
		for _, name := range []string{federation.UpstreamComponent, federation.SetComponent} {
			var found []parameter
			if err := c.Call(http.MethodGet, remote.Rabbit("parameters", name, c.vhost), nil, nil, &found); err != nil {
				return nil, err
			}
			all = append(all, found...)
		}
		for _, p := range all {
			removeCredentials(p.Value)
		}
		return all, nil
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []parameter) error {
		t := term.NewTable(w, "NAME", "TYPE", "DEFINITION")
		for _, p := range all {
			_, noun := component(p.Component == federation.SetComponent)
			t.Row(p.Name, noun, describe(p.Value))
		}
		return t.End("No upstreams.")
	})
}

// removeCredentials edits the value of an upstream or an upstream set in place.
func removeCredentials(value any) {
	switch value := value.(type) {
	case []any:
		for _, member := range value {
			removeCredentials(member)
		}
	case map[string]any:
		if value["uri"] == nil {
			return
		}
		uris, err := client.ParseURIs(value["uri"])
		if err != nil {
			value["uri"] = []string{"(invalid)"}
			return
		}
		texts := make([]string, len(uris))
		for i, uri := range uris {
			texts[i] = uri.String()
		}
		value["uri"] = texts
	}
}

func describe(value any) string {
	var parts []string
	switch value := value.(type) {
	case []string:
		return strings.Join(value, ",")
	case []any:
		for _, member := range value {
			parts = append(parts, describe(member))
		}
		return strings.Join(parts, "; ")
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, key+"="+describe(value[key]))
		}
		return strings.Join(parts, " ")
	}
	return term.Value(value)
}

func (c *commands) set() *cobra.Command {
	var uris, members, settings []string
	cmd := &cobra.Command{
		Use:     "set NAME",
		Aliases: []string{"create"},
		Short:   "Create or replace an upstream or an upstream set",
		Long:    "Create or replace an upstream or an upstream set. As trine federation create, the command does not replace one.",
		Example: "  trine federation set east --uri amqps://app:secret@east.example.com --definition max-hops=2\n" +
			"  trine federation set coasts --members east,west",
		Args: term.OneArg("a name", "east --uri amqp://east.example.com"),
	}
	cmd.Flags().StringArrayVar(&uris, "uri", nil, "AMQP URI of the upstream broker (repeatable, one for each of its nodes)")
	cmd.Flags().String("uri-file", "", "file with the URIs, one per line, or - for standard input")
	cmd.MarkFlagsMutuallyExclusive("uri", "uri-file")
	cmd.Flags().StringSliceVar(&members, "members", nil, "comma-separated upstreams; creates an upstream set")
	cmd.Flags().StringArrayVarP(&settings, "definition", "d", nil, "upstream setting as NAME=VALUE (repeatable)")
	ch := c.Changer(cmd, remote.Creates|remote.Destroys)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("uri-file") {
			var err error
			if uris, err = term.ReadURIs(cmd, "uri-file"); err != nil {
				return err
			}
		}
		value, err := buildValue(uris, members, settings)
		if err != nil {
			return err
		}
		name, noun := component(len(members) > 0)
		return ch.Run(remote.Say("Set %s %q.", noun, args[0]), remote.Request{Method: http.MethodPut,
			Path: remote.Rabbit("parameters", name, c.vhost, args[0]), Body: map[string]any{"value": value},
			Query:   remote.CreateOnly(ch.Lenient() || cmd.CalledAs() == "create"),
			Explain: remote.Advise("%s %q already exists; to replace it, use trine federation set", noun, args[0])})
	}
	return cmd
}

// buildValue returns the value of an upstream, or of a set in which the settings apply to each member.
func buildValue(uris, members, settings []string) (any, error) {
	if (len(uris) == 0) == (len(members) == 0) {
		return nil, errors.New("specify either --uri for an upstream, or --members for an upstream set")
	}
	definition, err := remote.Arguments("definition", settings)
	if err != nil {
		return nil, err
	}
	for _, setting := range settings {
		if key, value, _ := strings.Cut(setting, "="); key == "exchange" || key == "queue" || key == "consumer-tag" {
			definition[key] = value // a name, even if it looks like a number
		}
	}
	if len(uris) > 0 {
		definition["uri"] = uris
		return definition, nil
	}
	var set []any
	for _, member := range members {
		definition["upstream"] = member
		set = append(set, maps.Clone(definition))
	}
	return set, nil
}

func (c *commands) delete() *cobra.Command {
	var isSet bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete an upstream or an upstream set",
		Long: "Delete an upstream or an upstream set, and its links. Exchange links delete their upstream queues, with\n" +
			"any messages that they have not copied yet.",
		Example: "  trine federation delete east",
		Args:    term.OneArg("a name", "east"),
	}
	cmd.Flags().BoolVar(&isSet, "upstream-set", false, "delete an upstream set")
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.RunAll(c.request(http.MethodDelete, isSet, args[0], "", "Deleted"))
	}
	return cmd
}

func (c *commands) start() *cobra.Command {
	var isSet bool
	cmd := &cobra.Command{
		Use:   "start NAME",
		Short: "Start the links of an upstream that was stored but not started",
		Long: "Start an upstream or an upstream set that was stored by an earlier release, restored from a backup, copied\n" +
			"by a link or read from --definitions. Its links then use your permissions in this cluster.",
		Example: "  trine federation start east",
		Args:    term.OneArg("a name", "east"),
	}
	cmd.Flags().BoolVar(&isSet, "upstream-set", false, "start an upstream set")
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.RunAll(c.request(http.MethodPost, isSet, args[0], "/start", "Started"))
	}
	return cmd
}

// request returns a request about an existing upstream or set, whose error suggests a similar name.
func (c *commands) request(method string, isSet bool, name, suffix, done string) remote.Request {
	component, noun := component(isSet)
	list := remote.Rabbit("parameters", component, c.vhost)
	return remote.Request{Method: method, Path: list + "/" + remote.Segment(name) + suffix, Done: fmt.Sprintf("%s %s %q.", done, noun, name),
		Explain: func(err error) error {
			if remote.NotFound(err) {
				return term.MissingName(fmt.Sprintf("%s %q", noun, name), name, c.Names(list, ""))
			}
			return err
		}}
}
