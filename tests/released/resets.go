package main

import (
	"fmt"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

// pendingReset is an offset reset that no consumer has pulled since, so a commit is still ignored.
var pendingReset = feature{"rocket-pending-reset", func(*cluster) error {
	if _, err := order(broker(1), rocketclient.CreateTopic, rocketclient.TopicFields("rewound", 1), ""); err != nil {
		return err
	}
	if _, err := order(broker(1), rocketclient.UpdateConsumerOffset, rewoundCommit, ""); err != nil {
		return err
	}
	_, err := order(broker(1), wire.ResetOffsets, fields{"group": "rewinder", "topic": "rewound", "timestamp": "0", "isForce": "true"}, "")
	return err
}, func(*cluster) error {
	return within(30*time.Second, func() error {
		if _, err := order(broker(1), rocketclient.UpdateConsumerOffset, rewoundCommit, ""); err != nil {
			return err
		}
		response, err := order(broker(1), rocketclient.QueryConsumerOffset, rewoundCommit, "")
		if offset := response.Int("offset"); err == nil && offset != 0 {
			return fmt.Errorf("a commit has moved the offset from 0 to %d", offset)
		}
		return err
	})
}}

var rewoundCommit = fields{"consumerGroup": "rewinder", "topic": "rewound", "queueId": "0", "commitOffset": "7"}
