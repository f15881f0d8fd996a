package model

import (
	"testing"

	"trine/internal/core"
)

func TestHistoryReplayEndsAtAnIncompleteRead(t *testing.T) {
	const warning = "failed to deliver recent history to new binding"
	for name, row := range map[string]struct {
		edit func(*core.ReadAnswer)
		log  string
	}{
		"no batches":         {func(a *core.ReadAnswer) { a.Batches = nil }, ""},
		"batches and error":  {func(a *core.ReadAnswer) { a.Err = failure(core.Unavailable) }, warning},
		"truncated to empty": {func(a *core.ReadAnswer) { *a = core.ReadAnswer{Err: failure(core.OutOfRange)} }, warning},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture, c *conn) {
				c.must("exchange x x-recent-history; queue q; publish x - a")
				f.api.editAnswer = func(a *core.ReadAnswer) {
					row.edit(a)
					f.api.editAnswer = nil
				}
				f.calls("")
				c.do("bind x q -", "ok")
				f.called("read", "*")
				f.equal("log", f.log.Messages(), row.log)
				f.stored("q", "")
			})
		})
	}
}
