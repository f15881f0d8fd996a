//go:build full

package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestRecoveryCanBeInterruptedAtEveryCall(t *testing.T) {
	interruptions := map[string]func(*fixture, diskCall){
		"kill":      func(f *fixture, _ diskCall) { f.mem = f.mem.Kill() },
		"power cut": func(f *fixture, _ diskCall) { f.mem = f.mem.Crash(uint64(len(f.fs.calls)), 50) },
		"remount":   func(f *fixture, _ diskCall) { f.mem = f.mem.Remount(uint64(len(f.fs.calls)), 50) },
		"eviction":  func(f *fixture, _ diskCall) { f.mem.Evict() },
		"failed flush": func(f *fixture, c diskCall) {
			if c.op == "sync" {
				f.loseWriteback(c.name)
				f.mem = f.mem.Kill()
			}
		},
	}
	forEachFailedFlush(t, func(t *testing.T, road core.Flush, flushed int, system string) {
		for _, recorded := range []bool{false, true} {
			prepare := func(t *testing.T) *fixture {
				f := killedInFailedFlush(t, road, flushed)
				if recorded {
					f.recordFailedFlush(road)
				}
				return f
			}
			control := prepare(t)
			control.ok(control.startWith(fileSystems[system]))
			for name, interrupt := range interruptions {
				for n, call := range control.fs.calls {
					t.Run(fmt.Sprint(name, " at ", n, " ", call, ", recorded: ", recorded), func(t *testing.T) {
						f := prepare(t)
						err := f.startWith(func(c diskCall) error {
							if len(f.fs.calls) == n+1 {
								interrupt(f, c)
							}
							return fileSystems[system](c)
						})
						if err != nil {
							f.restart(killed)
						}
						f.expectDurable(road, flushed)
					})
				}
			}
		}
	})
}
