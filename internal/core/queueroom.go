package core

// Room returns how many more messages and bytes a queue in the given state can take without exceeding a length limit.
// Without a limit, the result is math.MaxInt64.
func (s *QueueSettings) Room(info *QueueInfo) (messages, bytes int64) {
	room := func(limit, used int64) int64 {
		if limit == 0 {
			return 1<<63 - 1
		}
		return max(limit-used, 0)
	}
	if s.ForwardRetry { // only then do waiting dead letters count
		return room(s.LengthMax, info.Messages()-info.Lent), room(s.BytesMax, info.Bytes+info.ForwardingBytes)
	}
	return room(s.LengthMax, info.Ready+info.Delayed), room(s.BytesMax, info.Bytes)
}
