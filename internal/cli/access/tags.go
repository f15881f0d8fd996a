package access

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/cli/term"
)

// effectiveTags are the user tags that grant something.
var effectiveTags = []string{"administrator", "monitoring", "policymaker", "management", "impersonator"}

// warnAboutTags names the tags that grant nothing. They are not errors: RabbitMQ's users label accounts with any tags.
func warnAboutTags(tags []string) {
	for tag := range strings.SplitSeq(strings.Join(tags, ","), ",") {
		if tag = strings.TrimSpace(tag); tag == "" || slices.Contains(effectiveTags, tag) {
			continue
		}
		meant := term.NearestName(tag, effectiveTags)
		for _, known := range effectiveTags {
			if strings.HasPrefix(known, strings.ToLower(tag)) {
				meant = known
				break
			}
		}
		hint := "the recognized tags are " + strings.Join(effectiveTags, ", ")
		if meant != "" {
			hint = fmt.Sprintf("did you mean %q?", meant)
		}
		term.Warn("tag %q is stored but grants no access; %s", tag, hint)
	}
}
