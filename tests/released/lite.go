package main

import (
	"errors"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

var sessions = nodes.Lite{Host: host(1), Topic: "sessions", Group: "session-readers"}

// liteTopics: a subscription, and its group's position in the second page of a lite topic's index.
var liteTopics = feature{"rocket-lite-topics", func(*cluster) error {
	_, err := order(broker(1), rocketclient.CreateTopic, fields{"topic": sessions.Topic, "readQueueNums": "1", "writeQueueNums": "1",
		"attributes": "+message.type=LITE"}, "")
	if err = errors.Join(err, sessions.Send("other", "unread"), sessions.Send("chat", lines("chat", 100)...),
		sessions.Subscribe("chat")); err != nil {
		return err
	}
	_, err = sessions.Take(70)
	return err
}, func(*cluster) error {
	got, err := sessions.Take(30)
	return errors.Join(err, same(got, lines("chat", 100)[70:]))
}}
