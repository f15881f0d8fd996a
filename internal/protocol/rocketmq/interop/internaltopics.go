package interop

import "strings"

// The names of the topics in which brokers keep the messages of other topics.
const (
	RetryPrefix   = "%RETRY%" // followed by a consumer group
	DlqPrefix     = "%DLQ%"   // likewise
	ScheduleTopic = "SCHEDULE_TOPIC_XXXX"
	TimerTopic    = "rmq_sys_wheel_timer"
	HalfTopic     = "RMQ_SYS_TRANS_HALF_TOPIC"
	OpTopic       = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
	CheckMaxTopic = "TRANS_CHECK_MAX_TIME_TOPIC"
)

// Internal reports whether only brokers write to a topic.
func Internal(name string) bool {
	return name == ScheduleTopic || name == TimerTopic || name == HalfTopic || name == OpTopic || name == CheckMaxTopic
}

// HoldsDeadLetters reports whether a topic receives the messages that the broker has given up delivering.
func HoldsDeadLetters(topic string) bool {
	return strings.HasPrefix(topic, DlqPrefix) || topic == CheckMaxTopic
}

// mixed implements Idiom.Mixed.
func mixed(topic string) (group string, mixed bool) {
	if group, isRetry := strings.CutPrefix(topic, RetryPrefix); isRetry {
		return group, true
	}
	return "", Internal(topic)
}
