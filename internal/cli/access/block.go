package access

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/util/english"
)

const blockedUsersPath = "blocked-users"

// oneBlockName refuses an empty name, for which the node would report an unknown route.
func oneBlockName(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && args[0] == "" {
		return fmt.Errorf("a name is required; for example: %s ann", cmd.CommandPath())
	}
	return one("ann")(cmd, args)
}

func (c *commands) block() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "block NAME",
		Short: "Disconnect a user everywhere and refuse new logins",
		Long: "Block a user, whether it is local or comes from a directory, an HTTP service or an OAuth token. All nodes\n" +
			"close the user's connections in every protocol, end its console sessions, and refuse its logins until you\n" +
			"run trine user unblock. The command lists the shovels, upstreams and links that run in the user's name.\n\n" +
			"NAME applies to all users with that name. To select one, add the prefix internal:, ldap:, http: or oauth:.\n" +
			"Case is ignored, except for local users. trine user list shows the blocked names.",
		Example:           "  trine user block ann\n  trine user block ldap:ann --yes",
		Args:              oneBlockName,
		ValidArgsFunction: c.complete("users", 1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return term.Show(cmd, func(args []string) (result admin.BlockResult, err error) {
		err = term.Confirm(yes, fmt.Sprintf("This will disconnect user %q from all nodes, and refuse its logins.", args[0]))
		if err == nil {
			err = c.Call(http.MethodPut, blockedUsersPath+"/"+remote.Segment(args[0]), nil, nil, &result)
		}
		for _, warning := range result.Warnings {
			term.Warn("the block may miss the intended user: %s", warning)
		}
		return result, err
	}, printBlockResult)
}

func printBlockResult(w io.Writer, r admin.BlockResult) error {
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
		if err := t.End(""); err != nil {
			return err
		}
	}
	fmt.Fprintln(w, "\nNext steps:")
	for _, step := range r.Next {
		fmt.Fprintln(w, "  "+step)
	}
	return nil
}

func (c *commands) unblock() *cobra.Command {
	return &cobra.Command{
		Use:     "unblock NAME",
		Short:   "Allow a blocked user to log in again",
		Long:    "Remove a block. Specify the name exactly as trine user list shows it. The user's console sessions stay ended.",
		Example: "  trine user unblock ann",
		Args:    oneBlockName,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.Call(http.MethodDelete, blockedUsersPath+"/"+remote.Segment(args[0]), nil, nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Unblocked user %q.\n", args[0])
			others, err := c.blockedUsers()
			for _, b := range others {
				if auth.NamesOverlap(b.Name, args[0]) {
					term.Warn("the name %q is still blocked", b.Name)
				}
			}
			return err
		},
	}
}

// blockedUsers returns the blocked names.
func (c *commands) blockedUsers() ([]auth.BlockedUser, error) {
	var list admin.BlockedUsers
	if err := c.Call(http.MethodGet, blockedUsersPath, nil, nil, &list); err != nil {
		return nil, err
	}
	return list.Items, nil
}

// warnIfBlocked warns about the blocks that apply to a local user.
func (c *commands) warnIfBlocked(user string) {
	all, _ := c.blockedUsers() // the user exists, so the command must not fail
	for _, b := range all {
		if auth.NameMatches(b.Name, auth.Internal, user) {
			term.Warn("user %q is blocked and cannot log in; to allow it: %s", user, auth.SuggestCommand("user unblock", b.Name))
		}
	}
}

// printBlockedUsers adds the blocked names to the list of users, if there are any.
func (c *commands) printBlockedUsers(w io.Writer) error {
	all, err := c.blockedUsers()
	if len(all) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t := term.NewTable(w, "BLOCKED", "SINCE", "BY")
	for _, b := range all {
		t.Row(b.Name, time.UnixMilli(int64(b.Since)).Format(time.DateTime), b.By)
	}
	return t.End("")
}
