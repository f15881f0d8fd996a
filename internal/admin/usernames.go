package admin

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol"
	"trine/internal/service/auth"
)

// NameWarning returns why a name for auth.NameMatches looks mistyped, or "". Any text can be a username, so that is never
// an error.
func NameWarning(name string) string {
	backend, user := auth.SplitName(strings.TrimSpace(name))
	likely := strings.TrimSpace(user)
	if backend != "" {
		likely = backend + ":" + likely
	}
	switch prefix, rest, hasColon := strings.Cut(user, ":"); {
	case backend != "" && user == "":
		return fmt.Sprintf("%q does not select the users of a backend; add a username, such as %q", name, backend+":ann")
	case len(likely) != len(name):
		return fmt.Sprintf("the spaces in %q count as part of the name; did you mean %q?", name, likely)
	case backend == "" && hasColon && rest != "":
		if near := protocol.Nearest(strings.ToLower(prefix), auth.NamePrefixes); near != "" {
			rest = near + ":" + rest
		}
		return fmt.Sprintf("%q is not a backend (%s), so it counts as part of the name; did you mean %q?",
			prefix, strings.Join(auth.NamePrefixes, ", "), rest)
	}
	return ""
}

// blockWarning returns why a block probably misses the intended user, or "". connected is set if it has closed connections.
func blockWarning(g *auth.Gate, name string, connected bool) string {
	var local []string
	for _, a := range g.Snapshot().Accounts() {
		if auth.NameMatches(name, auth.Internal, a.Name) {
			return ""
		}
		local = append(local, a.Name)
	}
	backend, user := auth.SplitName(name)
	includesLocal := backend == "" || backend == auth.Internal
	if i := slices.IndexFunc(local, func(other string) bool { return strings.EqualFold(other, user) }); i >= 0 && includesLocal {
		return fmt.Sprintf("%q does not select the local user %q, because local names are case-sensitive; did you mean %[2]q?", name, local[i])
	}
	configured := func(external string) bool {
		return (backend == "" || backend == external) && (g.UsesBackend(external) || external == auth.TokenBackend && g.OAuth() != nil)
	}
	switch warning := NameWarning(name); {
	case connected:
		return ""
	case warning != "" || slices.ContainsFunc(auth.NamePrefixes, configured):
		return warning
	case !includesLocal:
		return fmt.Sprintf("this node does not use the backend %s; did you mean %q?", backend, user)
	}
	if near := protocol.Nearest(user, local); near != "" {
		return fmt.Sprintf("there is no local user %q; did you mean %q?", user, near)
	}
	return fmt.Sprintf("there is no local user %q; check the spelling", user)
}
