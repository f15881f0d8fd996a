//go:build !race

package fronttest

// callOrder runs callbacks. It has a purpose only with the race detector: see order_race.go.
type callOrder struct{}

func (callOrder) run(c callback) { c.do() }

func (callOrder) join() {}
