package interop

import (
	"encoding/json"
	"strings"
)

// PolicyPatterns returns the regular expressions in a policy or an operator policy, and nil for other documents.
func PolicyPatterns(key string, value []byte) []string {
	if !strings.HasPrefix(key, "amqp/p/") && !strings.HasPrefix(key, "amqp/o/") {
		return nil
	}
	var policy struct {
		Pattern    string `json:"pattern"`
		Definition struct {
			Upstreams string `json:"federation-upstream-pattern"`
		} `json:"definition"`
	}
	_ = json.Unmarshal(value, &policy) // an invalid field has no effect, and stays empty
	return []string{policy.Pattern, policy.Definition.Upstreams}
}
