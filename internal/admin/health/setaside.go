package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/util/english"
)

// setAsideWarningsMax is how many queues the cluster's health names for their messages that were set aside.
const setAsideWarningsMax = 5

// setAsideWarnings describes the queues that keep messages above the default delivery limit, the largest number first.
func setAsideWarnings(found []*core.Stream, said *told) (all []Warning) {
	if said == nil {
		return nil
	}
	counts := map[core.StreamID]int64{}
	for _, r := range said.by[core.CatalogStream] {
		maps.Copy(counts, r.SetAside)
	}
	if len(counts) == 0 {
		return nil
	}
	queues := slices.DeleteFunc(slices.Clone(found), func(st *core.Stream) bool { return counts[st.ID] == 0 || st.IsRemnant() })
	slices.SortStableFunc(queues, func(a, b *core.Stream) int { return cmp.Compare(counts[b.ID], counts[a.ID]) })
	for i, st := range queues {
		if more := len(queues) - i; i == setAsideWarningsMax {
			return append(all, Warning{Kind: "set_aside", Count: more,
				Text: fmt.Sprintf("other queues that have set messages aside: %d", more)})
		}
		o := sharing.ObjectOf(st)
		text := fmt.Sprintf("%s has set aside %s after too many failed deliveries", objectLabel(o), english.Count(counts[st.ID], "message"))
		if command := auth.SuggestCommand("queue requeue", o.Name, "--vhost", o.VHost); command != "" {
			text += "; fix the consumer, then run: " + command
		}
		all = append(all, Warning{Kind: "set_aside", Count: 1, Text: text})
	}
	return all
}
