package amqp091

import "slices"

// A channel's shared limit, which basic.qos sets with the flag global, applies to several queues that do not know of each
// other. Each consumer therefore starts with the whole limit as its window. One that receives a message while the channel
// is full returns it, and is throttled: its window then follows the room that the channel has.

// full reports whether the client holds as many messages as the channel's shared limit allows. Then none of its
// consumers gets another one, whether it acknowledges or not.
func (ch *channel) full() bool { return ch.shared > 0 && ch.outstanding >= ch.shared }

// throttle returns the waiting messages to their queue if the channel is full, so that idle consumers can have them.
func (cs *consumer) throttle() {
	ch := cs.ch
	if !cs.attached || !cs.holds() || cs.readsStream() || !ch.full() {
		return
	}
	cs.ReturnBuffered()
	cs.setWindow(int32(cs.held))
	if !cs.throttled {
		cs.throttled, ch.throttled = true, append(ch.throttled, cs)
	}
}

// resumeThrottled offers the channel's room to each throttled consumer.
func (ch *channel) resumeThrottled() {
	if ch.full() {
		return
	}
	ch.throttled = slices.DeleteFunc(ch.throttled, func(cs *consumer) bool {
		if cs.stopped || cs.Detached() {
			return true
		}
		whole := windowOf(cs.prefetch, ch.shared)
		window := whole
		if ch.shared > 0 {
			window = min(whole, int32(cs.held+ch.shared-ch.outstanding))
		}
		cs.setWindow(window)
		cs.throttled = window < whole
		return !cs.throttled
	})
	ch.ResumeConsumers()
}

func (cs *consumer) setWindow(window int32) {
	if window != cs.window {
		cs.AddCredit(window-cs.window, false)
		cs.window = window
	}
}
