package lite

import (
	"strings"
	"testing"
)

func TestTimeoutWithoutACauseNamesTheIndex(t *testing.T) {
	got, want := queryTimeout("chat", nil).Error(), `the index of topic "chat" is not ready`
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}
