package delay

import "trine/internal/core"

const RecallSample = recallSample

var RecallKey = recallKey

func (t *Timer) Recalled(id, topic string) bool            { return t.recalled(id, topic) }
func (t *Timer) ExpiredRecalls(now core.Now) []core.Record { return t.expiredRecalls(now) }
