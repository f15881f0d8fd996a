package access

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/cli/term"
	"trine/internal/service/auth"
)

// warnAboutTags names the tags that grant nothing. They are not errors: RabbitMQ's users label accounts with any tags.
func warnAboutTags(tags []string) {
	for tag := range strings.SplitSeq(strings.Join(tags, ","), ",") {
		if tag = strings.TrimSpace(tag); tag == "" || slices.Contains(auth.EffectiveTags, tag) {
			continue
		}
		meant := term.NearestName(tag, auth.EffectiveTags)
		for _, known := range auth.EffectiveTags {
			if strings.HasPrefix(known, strings.ToLower(tag)) {
				meant = known
				break
			}
		}
		hint := "the recognized tags are " + strings.Join(auth.EffectiveTags, ", ")
		if meant != "" {
			hint = fmt.Sprintf("did you mean %q?", meant)
		}
		term.Warn("tag %q is stored but grants no access; %s", tag, hint)
	}
}
