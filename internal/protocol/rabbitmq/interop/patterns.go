package interop

import (
	"encoding/json"
	"strings"

	"trine/internal/util/pcre"
)

// CheckPolicyVersion returns an error if a document is a policy or an operator policy whose regular expressions require a
// higher cluster version.
func CheckPolicyVersion(version int, key string, value []byte) error {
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
	return pcre.CheckVersion(version, policy.Pattern, policy.Definition.Upstreams)
}
