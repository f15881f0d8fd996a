package doctor

import (
	"strings"
	"testing"

	"trine/internal/service/auth/oauth"
)

func TestKeySetIsJudgedByItsLastFetch(t *testing.T) {
	for _, c := range []struct {
		status oauth.KeyStatus
		level  Level
		text   string
	}{
		{oauth.KeyStatus{StaticKeys: 1}, OK, "1 static key"},
		{oauth.KeyStatus{UsesKeySet: true, Keys: 2, AgeSeconds: 90.5}, OK, "(2 signing keys) is 1m30s old"},
		{oauth.KeyStatus{UsesKeySet: true, Keys: 2, AgeSeconds: 7200, Error: "refused"}, Warning, "2h0m0s old and cannot be refreshed: refused"},
		{oauth.KeyStatus{UsesKeySet: true, Error: "refused"}, Problem, "no key set"},
		{oauth.KeyStatus{UsesKeySet: true}, Problem, "still waiting"},
	} {
		e := &examination{}
		e.judgeKeys(c.status)
		if f := e.found[0]; f.Level != c.level || !strings.Contains(f.What, c.text) {
			t.Errorf("%+v: got %+v, want %s %q", c.status, f, c.level, c.text)
		}
	}
}
