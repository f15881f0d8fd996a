package kafka

// countdown calls a function when all parts of a request have finished. It counts its creator as one part, so the
// creator calls done after it has started the others. The connection's lock guards it.
type countdown struct {
	left int
	then func()
}

func newCountdown(then func()) *countdown { return &countdown{1, then} }

// add counts n more parts.
func (c *countdown) add(n int) { c.left += n }

// done finishes one part.
func (c *countdown) done() {
	if c.left--; c.left == 0 {
		c.then()
	}
}
