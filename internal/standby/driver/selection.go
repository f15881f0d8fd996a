package driver

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/standby"
)

const conflictsListedMax = 5

// selectionWarnings reports the patterns that match nothing, and a standby's own topics and queues that match one.
func selectionWarnings(c *config, state standby.State, streams []*core.Stream) (warnings []string) {
	follows := state.Phase == standby.Standby
	if state.Phase != standby.Primary && (!follows || !state.Ready) {
		return nil
	}
	check := func(kind, pattern string, choice backup.Choice) {
		covered := func(s *core.Stream) bool {
			return (!follows || s.Role != core.RoleOwn) && choice.SelectsStream(s.Name)
		}
		if !slices.ContainsFunc(streams, covered) {
			warnings = append(warnings, fmt.Sprintf("The pattern %q matches no %s, so it copies nothing yet.", pattern, kind))
		}
	}
	for _, pattern := range c.Topics {
		check("topic", pattern, backup.Choice{Topics: []string{pattern}})
	}
	for _, pattern := range c.Queues {
		check("queue", pattern, backup.Choice{Queues: []string{pattern}, Host: c.VHost})
	}
	if !follows {
		return warnings
	}
	var own []string
	choice := c.choice()
	for _, s := range streams {
		if s.Role == core.RoleOwn && s.Owner == (core.Owner{}) && choice.SelectsStream(s.Name) {
			own = append(own, backup.Owner(s.Name))
		}
	}
	if own = slices.Compact(own); len(own) > conflictsListedMax {
		own = append(own[:conflictsListedMax], fmt.Sprintf("and %d more", len(own)-conflictsListedMax))
	}
	if len(own) > 0 {
		warnings = append(warnings, "Conflict: these match the selection, but were created on this standby and are not "+
			"copies: "+strings.Join(own, ", ")+". The link cannot copy anything with the same name. Delete them here, and "+
			"create them on the primary.")
	}
	return warnings
}
