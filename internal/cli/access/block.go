package access

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/util/english"
)

const blockedUsersPath = "blocked-users"

func (c *commands) block() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "block NAME",
		Short: "Disconnect a user everywhere and refuse new logins",
		Long: "Block a user, whether it is local or comes from a directory, an HTTP service or an OAuth token. All nodes\n" +
			"close the user's connections in every protocol, end its console sessions, and refuse its logins until you\n" +
			"run trine user unblock. The command lists the shovels, upstreams and links that run in the user's name.\n\n" +
			"NAME applies to all users with that name. To select one, add the prefix internal:, ldap:, http: or oauth:.\n" +
			"Case is ignored, except for local users. trine user list shows the blocked names.",
		Example:           "  trine user block ann\n  trine user block ldap:ann --yes",
		Args:              one("ann"),
		ValidArgsFunction: c.complete("users", 1),
	}
	ch := c.Changer(cmd, remote.Destroys)
	ch.AlwaysAsks = true
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var result admin.BlockResult
		ch.Output = &result
		err := ch.Run(func(w io.Writer) { printBlockResult(w, &result) },
			remote.Request{Method: http.MethodPut, Path: blockedUsersPath + "/" + remote.Segment(args[0]), Result: &result})
		for _, warning := range result.Warnings {
			if !slices.ContainsFunc(ch.Plan.Warnings, func(printed string) bool { return strings.Contains(printed, warning) }) {
				term.Warn("the block may miss the intended user: %s", warning)
			}
		}
		return err
	}
	return cmd
}

func printBlockResult(w io.Writer, r *admin.BlockResult) {
	closed := "its connections"
	if r.Connections != nil {
		closed = english.Count(*r.Connections, "connection")
	}
	fmt.Fprintf(w, "Blocked user %q, closed %s and ended its console sessions.\n", r.Name, closed)
	if len(r.Jobs) == 0 {
		fmt.Fprintln(w, "No shovel, upstream or link runs in its name.")
	} else {
		fmt.Fprintln(w)
		t := term.NewTable(w, "KIND", "VHOST", "NAME", "REASON")
		for _, job := range r.Jobs {
			t.Row(job.Kind, job.VHost, job.Name, job.Reason)
		}
		_ = t.End("") // the block is in effect, even if it cannot be printed
	}
	fmt.Fprintln(w, "\nNext steps:")
	for _, step := range r.Next {
		fmt.Fprintln(w, "  "+step)
	}
}

func (c *commands) unblock() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "unblock NAME",
		Short:   "Allow a blocked user to log in again",
		Long:    "Remove a block. Specify the name exactly as trine user list shows it. The user's console sessions stay ended.",
		Example: "  trine user unblock ann",
		Args:    one("ann"),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		err := ch.Run(remote.Say("Unblocked user %q.", args[0]),
			remote.Request{Method: http.MethodDelete, Path: blockedUsersPath + "/" + remote.Segment(args[0])})
		if err != nil {
			return err
		}
		others, err := c.blockedUsers()
		for _, b := range others {
			if b.Name != args[0] && auth.NamesOverlap(b.Name, args[0]) {
				term.Warn("the name %q is still blocked", b.Name)
			}
		}
		return err
	}
	return cmd
}

// blockedUsers returns the blocked names.
func (c *commands) blockedUsers() ([]auth.BlockedUser, error) {
	var list admin.BlockedUsers
	if err := c.Call(http.MethodGet, blockedUsersPath, nil, nil, &list); err != nil {
		return nil, err
	}
	return list.Items, nil
}

// blocksOf returns the blocks that apply to a local user.
func blocksOf(all []auth.BlockedUser, user string) []auth.BlockedUser {
	return slices.DeleteFunc(slices.Clone(all), func(b auth.BlockedUser) bool { return !auth.NameMatches(b.Name, auth.Internal, user) })
}

func (c *commands) warnIfBlocked(user string) {
	all, _ := c.blockedUsers() // only for the warning
	for _, b := range blocksOf(all, user) {
		term.Warn("user %q is blocked and cannot log in; to allow it: %s", user, auth.SuggestCommand("user unblock", b.Name))
	}
}

// printBlockedUsers adds the blocked names to the list of users, if there are any.
func printBlockedUsers(w io.Writer, all []auth.BlockedUser) error {
	if len(all) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := term.NewTable(w, "BLOCKED", "SINCE", "BY")
	for _, b := range all {
		t.Row(b.Name, time.UnixMilli(int64(b.Since)).Format(time.DateTime), b.By)
	}
	return t.End("")
}
