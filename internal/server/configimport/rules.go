package configimport

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol"
)

// rule classifies settings that have no counterpart in Trine. The first rule that matches applies.
type rule struct {
	key, value string // regular expressions; an empty value matches all values, and case is ignored in values
	status     Status
	why        string
}

func (r *rule) matches(key, value string) bool {
	return whole(r.key).MatchString(key) && whole("(?i)"+cmp.Or(r.value, ".*")).MatchString(value)
}

// Explanations that several rules share.
const (
	createUsers  = "users and their permissions are not imported; create them with trine user create and trine acl allow"
	sameBehavior = "Trine behaves this way by default"
	nodeLinks    = "Trine nodes connect to each other on a dedicated port, secured with TLS and the cluster secret"
	tuning       = "tunes the original broker, and does not affect clients"
	dataFormat   = "Trine uses its own storage format; point the data setting at an empty directory"
)

// criticalWords match the names of settings about authentication, authorization, TLS, cluster membership,
// replication and retention, including those of plugins and of future broker versions.
var criticalWords = regexp.MustCompile(`(?i)auth|acl|sasl|jaas|kerberos|ldap|login|principal|permission|security|` +
	`user|pass(word|wd|phrase|$)|credential|secret|token|cookie|access.?key|(white|black|allow|deny).?list|restrict|` +
	`allow_(anonymous|origins)|rbac|polic(y|ies)|definitions|ssl|tls|cert|keystore|trust|cipher|encrypt|` +
	`cluster.formation|quorum\.|initial_cluster_size|voters|peer|controller|dled?ger|zookeeper|replication\.factor|replicas|in.?sync|unclean|` +
	`retention|reserved|clean|compact|delet|expir|ttl$|flush|remote\.(log|storage)|tier`)

func critical(key string) bool { return criticalWords.MatchString(key) }

// classify applies rules to the pending settings. A setting that no rule matches gets a warning, or is unresolved if it is
// critical.
// normalize returns the form of a key that the rules match.
func (c *converter) classify(rules []rule, normalize func(key string) string) {
	for _, l := range c.pending() {
		l.handled = true
		switch i := slices.IndexFunc(rules, func(r rule) bool { return r.matches(normalize(l.key), l.value) }); {
		case i >= 0:
			l.note(rules[i].status, rules[i].why)
		case critical(l.key):
			l.fail("Trine has no equivalent, and the setting may affect security, cluster membership or stored data")
		default:
			l.warn("Trine has no equivalent, so the setting is ignored")
		}
	}
}

func unchanged(key string) string { return key }

// passThrough imports the pending settings that a protocol accepts under the broker's own names. check is the
// validation that a node runs at startup, so the import accepts exactly what --PROTOCOL-settings accepts.
func (c *converter) passThrough(table string, check func(protocol.Borrowed) error) {
	accepted, invalid := protocol.Borrowed{}, map[*Line]error{}
	candidates := c.pending()
	// A value may only be valid together with a later one, such as a minimum above the default maximum.
	for before := -1; len(accepted) > before; {
		before = len(accepted)
		candidates = slices.DeleteFunc(candidates, func(l *Line) bool {
			trial := maps.Clone(accepted)
			trial[l.key] = l.value
			err := check(trial)
			if err == nil {
				accepted, l.handled = trial, true
				c.setString(l, fmt.Sprintf("%s.settings.%s", table, quote(l.key)), l.value)
			}
			invalid[l] = err
			return err == nil || strings.Contains(err.Error(), "unknown setting")
		})
	}
	for _, l := range candidates {
		why := strings.TrimPrefix(invalid[l].Error(), "--"+table+"-settings: ")
		if strings.Contains(why, "is not supported; use ") { // a group of settings that the rules know better
			continue
		}
		if secretName.MatchString(l.key) {
			why = "invalid value"
		}
		l.handled = true
		l.reject(why)
	}
}
