package interop

import (
	"strings"
	"testing"
)

func TestRekeyOffsetChangesOnlyTheTopicAndTheNumberOfASharedQueue(t *testing.T) {
	for _, c := range []struct{ key, topic, want string }{
		{"app|orders|broker-1|7", "", "app|orders|broker-1|7"},
		{"orders|orders|broker-1|7", "copy", "orders|copy|broker-1|7"},
		{"app|orders|shared|7", "", "app|orders|shared|12"},
		{"app|orders|shared|8", "", "app|orders|shared|8"},
		{"app|orders", "copy", "app|orders"},
	} {
		got := rekeyOffset(strings.ReplaceAll(c.key, "|", keySeparator), c.topic, map[string]string{"7": "12"})
		if got = strings.ReplaceAll(got, keySeparator, "|"); got != c.want {
			t.Errorf("%s in topic %q: got %s, want %s", c.key, c.topic, got, c.want)
		}
	}
}
