package front

import (
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

const askAgain = 20 * core.Millisecond

// AskAgain asks until there is an answer, for as long as within while nobody can be asked: the stream's
// leader changes, or its front end is starting. harmless says that it may be asked once more where it may
// have done already what it was asked for. Questions overtake each other then.
func AskAgain(l Log, ts *Timers, q core.Question, within time.Duration, harmless bool, done func([]byte, error)) {
	end := uptime.Now().Add(within)
	l.Ask(q, func(b []byte, err error) {
		left := end.Sub(uptime.Now())
		switch core.KindOf(err) {
		case core.NotLeader, core.NoLeader, core.Unavailable:
		case core.Unknown:
			if !harmless {
				left = 0
			}
		default:
			left = 0
		}
		if left <= 0 {
			done(b, err)
			return
		}
		ts.At(0, askAgain, func() { AskAgain(l, ts, q, left-time.Duration(askAgain), harmless, done) })
	})
}
