package mqtt

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqttapi"
	"trine/internal/service/monitor"
)

func (c *commands) listSessions() *cobra.Command {
	var state string
	var all bool
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List the sessions of connected and offline clients",
		Long: "List MQTT sessions. If you specify FILTER, only sessions whose client ID or user contains that text are listed.\n\n" +
			"  SINCE    when the client connected or disconnected\n" +
			"  EXPIRES  when an offline session will be deleted, or how long a connected client's session would be kept",
		Example: "  trine mqtt sessions list --state offline",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVar(&state, "state", "", "state of the sessions to list: connected or offline")
	cmd.Flags().BoolVar(&all, "all", false, "list the sessions of all virtual hosts")
	fetch := func(args []string) ([]mqttapi.Session, error) {
		if state != "" && state != mqttapi.Connected && state != mqttapi.Offline {
			return nil, fmt.Errorf("invalid --state %q (use connected or offline)", state)
		}
		return c.sessions(args, state, all)
	}
	return term.Show(cmd, fetch, func(w io.Writer, sessions []mqttapi.Session) error {
		t := term.NewTable(w, "CLIENT ID", "VHOST", "USER", "STATE", "NODE", "SINCE", "EXPIRES", "SUBSCRIPTIONS")
		for i := range sessions {
			s := &sessions[i]
			t.Row(s.ClientID, s.VHost, s.User, s.State, nodeOf(s), localTime(s.Since), expiry(s), len(s.Subscriptions))
		}
		if state != "" || cmd.Flags().NArg() > 0 {
			return t.End("No MQTT sessions match the filter.")
		}
		return t.End("No MQTT sessions.")
	})
}

func nodeOf(s *mqttapi.Session) any {
	if s.Node == 0 {
		return nil
	}
	return int(s.Node)
}

// expiry says when a session ends.
func expiry(s *mqttapi.Session) string {
	switch {
	case s.ExpirySeconds == settings.NeverExpires:
		return "never"
	case s.ExpiresAt != 0:
		return localTime(s.ExpiresAt)
	case s.ExpirySeconds == 0:
		return "at disconnect"
	}
	return fmt.Sprint(term.Age(new((time.Duration(s.ExpirySeconds) * time.Second).Milliseconds())), " after disconnect")
}

func (c *commands) sessionQuery(clientID string) url.Values {
	return url.Values{"vhost": {c.vhost}, "client_id": {clientID}}
}

func (c *commands) session(args []string) (*mqttapi.Session, error) {
	s := &mqttapi.Session{}
	return s, c.Call(http.MethodGet, "mqtt/session", c.sessionQuery(args[0]), nil, s)
}

func (c *commands) showSession() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show CLIENT_ID",
		Aliases: []string{"describe"},
		Short:   "Show a session and its subscriptions",
		Long: "Show a session and its subscriptions. The QoS 0 subscriptions of a session that ends at disconnect are not\n" +
			"stored, and are not shown. To see the session's backlog, pass its queue to trine queue describe.",
		Example: "  trine mqtt sessions show sensor-17",
		Args:    term.OneArg("a client ID", "sensor-17"),
	}
	return term.Show(cmd, c.session, func(w io.Writer, s *mqttapi.Session) error {
		t := term.NewTable(w)
		t.Row("Client ID", s.ClientID)
		t.Row("Virtual host", s.VHost)
		t.Row("User", s.User)
		t.Row("State", s.State)
		t.Row("Node", nodeOf(s))
		t.Row("Since", localTime(s.Since))
		t.Row("Expires", expiry(s))
		t.Row("Will topic", s.WillTopic)
		t.Row("Queue", s.Queue)
		if err := t.End(""); err != nil {
			return err
		}
		fmt.Fprintln(w)
		t = term.NewTable(w, "FILTER", "QOS")
		for _, sub := range s.Subscriptions {
			t.Row(sub.Filter, int(sub.QoS))
		}
		return t.End("No stored subscriptions. Those with QoS 0 in a clean session are not listed.")
	})
}

func (c *commands) deleteSession() *cobra.Command {
	var all bool
	var offlineFor time.Duration
	cmd := &cobra.Command{
		Use:     "delete [CLIENT_ID]",
		Aliases: []string{"rm"},
		Short:   "Delete a session with its subscriptions and messages",
		Long: "Delete a session with its subscriptions and undelivered messages. If the client is connected, it is\n" +
			"disconnected and its will is published. It gets a new session when it reconnects.\n\n" +
			"With --offline-for instead of a client ID, all sessions that have been offline for that long are deleted.",
		Example: "  trine mqtt sessions delete sensor-17\n  trine mqtt sessions delete --offline-for 30d",
		Args: func(cmd *cobra.Command, args []string) error {
			switch bulk := cmd.Flags().Changed("offline-for"); {
			case !bulk && all:
				return errors.New("--all requires --offline-for")
			case !bulk:
				return term.OneArg("a client ID", "sensor-17")(cmd, args)
			case len(args) > 0:
				return errors.New("specify either a client ID or --offline-for")
			case offlineFor <= 0:
				return fmt.Errorf("invalid --offline-for %v: must be positive", offlineFor)
			}
			return nil
		},
	}
	term.DurationVar(cmd.Flags(), &offlineFor, "offline-for", 0, "minimum time since the disconnection of the sessions to delete, such as 30d")
	cmd.Flags().BoolVar(&all, "all", false, "with --offline-for, delete the sessions of all virtual hosts")
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return c.deleteOffline(ch, offlineFor, all)
		}
		return ch.Run(remote.Say("Deleted session %q.", args[0]),
			remote.Request{Method: http.MethodDelete, Path: "mqtt/session", Query: c.sessionQuery(args[0])})
	}
	return cmd
}

// deleteOffline deletes the sessions that have been offline for the given time. It skips those whose clients return meanwhile.
func (c *commands) deleteOffline(ch *remote.Changer, offlineFor time.Duration, allVHosts bool) error {
	sessions, err := c.sessions(nil, mqttapi.Offline, allVHosts)
	if err != nil {
		return err
	}
	cutoff, deleted := time.Now().Add(-offlineFor).UnixMilli(), 0
	var requests []remote.Request
	for _, listed := range sessions {
		if listed.Since == 0 || int64(listed.Since) > cutoff {
			continue
		}
		r := remote.Request{Method: http.MethodDelete, Path: "mqtt/session", Query: url.Values{"vhost": {listed.VHost}, "client_id": {listed.ClientID}}}
		r.Send = func(confirmed url.Values) error {
			var current mqttapi.Session
			err := c.Call(http.MethodGet, r.Path, r.Query, nil, &current)
			if err == nil && current.State == mqttapi.Offline && current.Since == listed.Since {
				if err = c.Call(r.Method, r.Path, confirmed, nil, nil); err == nil {
					deleted++
				}
			}
			return err
		}
		r.Explain = func(err error) error {
			if remote.NotFound(err) {
				return nil
			}
			return fmt.Errorf("failed to delete session %q: %w", listed.ClientID, err)
		}
		requests = append(requests, r)
	}
	if len(requests) == 0 && !ch.JSON {
		term.Printf("No MQTT sessions have been offline for %v.\n", offlineFor)
		return nil
	}
	return ch.Run(func(w io.Writer) { fmt.Fprintf(w, "Deleted %s.\n", term.Count(deleted, "session")) }, requests...)
}

// sessions lists the sessions that match an optional filter and state.
func (c *commands) sessions(filter []string, state string, allVHosts bool) ([]mqttapi.Session, error) {
	q := url.Values{"name": filter, "state": {state}, "all": {"1"}}
	if !allVHosts {
		q.Set("vhost", c.vhost)
	}
	var page monitor.Page[mqttapi.Session]
	err := c.Call(http.MethodGet, "mqtt/sessions", q, nil, &page)
	return page.Items, err
}
