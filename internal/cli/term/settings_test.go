package term

import "testing"

func TestSettingsAreConvertedToTheirOwnUnit(t *testing.T) {
	for _, c := range []struct{ name, given, want string }{
		{"retention.ms", "7d", "604800000"}, {"retention.ms", "-1", "-1"}, {"retention.bytes", "1GiB", "1073741824"},
		{"reserve.time", "2d", "48"}, {"lite.topic.expiration", "2h", "120"}, {"messageDelayLevel", "1m", "1m"},
	} {
		got, err := ParseSettings([]string{c.name + "=" + c.given})
		if err != nil || *got[c.name] != c.want {
			t.Errorf("%s=%s: got error %v, or another value than %s", c.name, c.given, err, c.want)
		}
	}
	for _, given := range [][]string{{"reserve.time=30m"}, {"retention.ms=-1h"}, {"retention.ms=1", "retention.ms=2"}} {
		if _, err := ParseSettings(given); err == nil {
			t.Errorf("%q was accepted", given)
		}
	}
}
