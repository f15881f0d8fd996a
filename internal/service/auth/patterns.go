package auth

import (
	"encoding/json"
	"regexp"
	"strings"

	"trine/internal/core"
	"trine/internal/util/pcre"
)

const clientIDVariable = "{client_id}"

// topicVariables replaces the variables of a topic permission that are the same for all connections.
func topicVariables(user, vhost string) *strings.Replacer {
	return strings.NewReplacer("{username}", regexp.QuoteMeta(user), "{vhost}", regexp.QuoteMeta(vhost))
}

// patternsIn returns the regular expressions in a permission or a topic permission, and nil for other documents.
func patternsIn(key string, value []byte) []string {
	path, isTopic := strings.CutPrefix(key, topicPrefix)
	if !isTopic && !strings.HasPrefix(key, permissionPrefix) {
		return nil
	}
	var p Permission
	_ = json.Unmarshal(value, &p) // a deleted or invalid document allows nothing
	if !isTopic {
		return []string{p.Configure, p.Write, p.Read}
	}
	user, path, _ := strings.Cut(path, "/")
	vhost, _, _ := strings.Cut(path, "/")
	variables := topicVariables(unescaper.Replace(user), unescaper.Replace(vhost))
	return []string{variables.Replace(p.Write), variables.Replace(p.Read)}
}

// permissionChange returns the change that stores a document, unless it exceeds the size limit for new patterns.
func permissionChange(key string, document any) (core.Change, error) {
	value := encode(document)
	for _, pattern := range patternsIn(key, value) {
		if _, err := pcre.Compile(pattern); err != nil {
			return core.Change{}, &core.Error{Op: "set permission", Name: key, Kind: core.Invalid, Err: err}
		}
	}
	return core.Change{Key: key, Value: value}, nil
}

// withoutClientID returns the permission for a client whose ID cannot be inserted. An extended pattern that needs the
// ID then allows nothing, because the unreplaced variable would disable a negative lookahead.
func (t *Topic) withoutClientID() *Topic {
	restricted := *t
	if strings.Contains(t.Write, clientIDVariable) && pcre.IsExtended(t.Write) {
		restricted.write = noKey{}
	}
	if strings.Contains(t.Read, clientIDVariable) && pcre.IsExtended(t.Read) {
		restricted.read = noKey{}
	}
	return &restricted
}
