package queues

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestMessagePropertiesAreAnObjectOrAnEmptyArray(t *testing.T) {
	var all []message
	err := json.Unmarshal([]byte(`[{"properties":[]},{"properties":{"priority":1}}]`), &all)
	if err != nil || len(all[0].Properties) != 0 || len(all[1].Properties) != 1 {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestListShowsDelayedMessagesIfThereAreAny(t *testing.T) {
	for _, delayed := range []int64{0, 7} {
		var out strings.Builder
		err := printQueues(&out, []queue{{Name: "q", Delayed: delayed}}, 0)
		if shown := strings.Contains(out.String(), "DELAYED") && strings.Contains(out.String(), "7"); err != nil || shown != (delayed > 0) {
			t.Errorf("%d delayed messages: %v\n%s", delayed, err, &out)
		}
	}
}
