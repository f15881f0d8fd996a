package httpjson

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/util/memory"
)

func TestOnlyLargeBodiesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := memory.NewAccount(1 << 20)
		decode := func(size int) (func(), error) {
			body := strings.NewReader(`{"Text": "` + strings.Repeat("x", size) + `"}`)
			_, r, release := WithAccount(httptest.NewRecorder(), httptest.NewRequest("POST", "/", body), account)
			r.ContentLength = -1
			return release, Decode(LimitBody(httptest.NewRecorder(), r, bodyLimit), new(struct{ Text string }))
		}
		release, first := decode(bodyLimit / 2)
		_, second := decode(bodyLimit / 2)
		_, small := decode(1000)
		release()
		_, afterRelease := decode(bodyLimit / 2)
		if first != nil || core.KindOf(second) != core.Unavailable || small != nil || afterRelease != nil {
			t.Errorf("first: %v, second: %v, small: %v, after a release: %v; only the second should fail", first, second, small, afterRelease)
		}
	})
}
