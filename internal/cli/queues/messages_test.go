package queues

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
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

func TestRejectedPublishSuggestsStatus(t *testing.T) {
	for reason, wantHint := range map[string]bool{
		"rejected Unable to publish message. Check queue limits.": true,
		"routing key is too long":                                 false,
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodPost {
				w.WriteHeader(http.StatusBadRequest)
			}
			json.NewEncoder(w).Encode(map[string]string{"error": "bad_request", "reason": reason})
		}))
		cmd := Queue()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs([]string{"publish", "big", "hi", "--http", node.URL})
		err := cmd.Execute()
		node.Close()
		if err == nil || !strings.Contains(err.Error(), reason) || strings.Contains(err.Error(), "trine status") != wantHint {
			t.Errorf("got %v, want %q (with a hint: %t)", err, reason, wantHint)
		}
	}
}
