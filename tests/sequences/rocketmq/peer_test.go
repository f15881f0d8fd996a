//go:build full

package rocketmq

import (
	"testing"

	"trine/tests/support/sequence"
)

func TestSequencesAgreeWithPeer(t *testing.T) {
	args := []string{"single"}
	for _, setting := range []string{
		"messageDelayLevel=" + delayLevels,
		"enablePropertyFilter=true",
		// A slow machine must not cause refusals.
		"brokerFastFailureEnable=false",
		"osPageCacheBusyTimeOutMills=600000",
		// These make it cheaper to create topics and groups.
		"mappedFileSizeConsumeQueue=20000",
		"enableSingleTopicRegister=true",
		// Each flush scans the whole timer wheel.
		"timerFlushIntervalMs=600000",
	} {
		args = append(args, "--set", setting)
	}
	t.Setenv("ROCKETMQ_JAVA_OPTS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC")
	sequence.StartPeer(t, "rocketmq", args...)
	subject.CompareWithPeer(t, 1000)
}
