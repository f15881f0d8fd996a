package transfer

import (
	"slices"

	"trine/internal/front"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// JobsOf returns the shovels, upstreams and upstream sets that a user has started, or whose URIs log in as that user.
// auth.NameMatches interprets the name.
func JobsOf(c front.Cluster, v *topology.View, name string) (jobs []protocol.Job) {
	for _, component := range Components {
		for _, p := range v.Parameters("", component) {
			job, author := protocol.Job{Kind: component, VHost: p.VHost, Name: p.Name}, ConsentOf(c, p).Author
			switch {
			case logsInAs(p.Decode(), name):
				job.Reason = "a URI logs in with this username; replace its credentials"
			case !author.OAuth && auth.NameMatches(name, auth.Internal, author.User):
				job.Reason = "started by the user; stops if it uses the user's permissions"
			case author.OAuth && author.Backend != "" && auth.NameMatches(name, author.Backend, author.User):
				job.Reason = "started by the user; keeps running"
			case author.OAuth && author.Backend == "" && matchesExternalUser(name, author.User):
				job.Reason = "started by a user with this name, whose backend is not recorded; keeps running"
			default:
				continue
			}
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// matchesExternalUser is auth.NameMatches for a user whose backend is not known.
func matchesExternalUser(name, user string) bool {
	return slices.ContainsFunc([]string{auth.LDAPBackend, auth.HTTPBackend, auth.TokenBackend},
		func(backend string) bool { return auth.NameMatches(name, backend, user) })
}

// logsInAs reports whether a URI in the decoded value of a parameter has a user that name selects.
func logsInAs(value any, name string) bool {
	switch v := value.(type) {
	case []any: // an upstream set
		return slices.ContainsFunc(v, func(item any) bool { return logsInAs(item, name) })
	case map[string]any:
		for _, key := range []string{"uri", "src-uri", "dest-uri"} {
			uris, _ := client.ParseURIs(v[key]) // an invalid definition does not run
			for _, u := range uris {
				if auth.NameMatches(name, auth.Internal, u.Username()) || matchesExternalUser(name, u.Username()) {
					return true
				}
			}
		}
	}
	return false
}
