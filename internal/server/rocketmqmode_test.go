package server

import (
	"errors"
	"strings"
	"testing"
)

func TestRocketMQModeIsValidated(t *testing.T) {
	for args, want := range map[string]string{
		"--rocketmq-mode strict --rocketmq-promote --rocketmq-flush sync": "",
		"--rocketmq-mode sync --roles nameserver":                         "",
		"--rocketmq-mode sync --roles witness --peers 2=127.0.0.2:7400":   "",
		"--rocketmq-mode SYNC_MASTER":                                     "invalid --rocketmq-mode",
		"--rocketmq-flush true":                                           "invalid --rocketmq-flush",
		"--rocketmq-mode async --rocketmq-promote":                        "requires --rocketmq-mode sync or strict",
		"--rocketmq-mode dledger --rocketmq-flush async":                  "always flushes",
		"--rocketmq-mode sync --broker off":                               "--broker is off",
	} {
		c, err := readArguments(t, strings.Fields(args)...)
		err = errors.Join(err, c.asWitness(), c.check())
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", args, err, want)
		}
	}
}
