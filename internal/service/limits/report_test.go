package limits

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningsNameBlockedPublishersFirstAndCountTheRest(t *testing.T) {
	var all []Limit
	for i := range 30 {
		all = append(all, Limit{Kind: VHost, Name: fmt.Sprint("team-", i), Limit: maxQueues, Max: 5, Used: 5})
	}
	all = append(all, Limit{Kind: VHost, Name: "idle", Limit: MaxBytes, Max: 1000, Used: 999},
		Limit{Kind: VHost, Name: "full", Limit: MaxBytes, Max: 1000, Used: 1000})
	warnings := warningsFor(all)
	if len(warnings) != warningsMax+1 {
		t.Fatalf("got %d warnings, want %d", len(warnings), warningsMax+1)
	}
	if first := warnings[0].Text; !strings.Contains(first, `"full"`) {
		t.Errorf("the first warning is %q, want it to name the full virtual host", first)
	}
	if last := warnings[warningsMax].Text; !strings.HasPrefix(last, "31 limits") {
		t.Errorf("the last warning is %q, want it to count 31 limits", last)
	}
}
