package main

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// keptLogFiles are two backlogs whose messages stay in former files of the write-ahead log. A third one was deleted, which
// leaves holes in those files.
var keptLogFiles = feature{"kept-log-files", forVersions(19, 0, fillKeptLogFiles), checkKeptLogFiles}

const (
	keptQueues       = 3
	keptMessages     = 450 // in each queue; together they fill five files
	keptMessageBytes = 256 << 10
)

func keptQueue(q int) string { return fmt.Sprint("kept-", q) }

func keptBody(q, i int) []byte {
	label := fmt.Appendf(nil, "%3d/%4d", q, i)
	return bytes.Repeat(label, keptMessageBytes/len(label))
}

func fillKeptLogFiles(c *cluster) error {
	err := c.with(func(ch *amqp.Channel) error {
		for q := range keptQueues {
			if err := queue(ch, keptQueue(q), nil); err != nil {
				return err
			}
		}
		for i := range keptQueues * keptMessages {
			q := i % keptQueues
			if err := publish(ch, "", keptQueue(q), amqp.Publishing{Body: keptBody(q, i/keptQueues)}); err != nil {
				return err
			}
		}
		time.Sleep(3 * time.Second) // the cleaner keeps the files
		_, err := ch.QueueDelete(keptQueue(keptQueues-1), false, false, false)
		return err
	})
	if err != nil {
		return err
	}
	time.Sleep(15 * time.Second) // the cleaner erases the deleted messages
	if files, _ := filepath.Glob(filepath.Join(c.dir, "*", "wal", "*.kept")); len(files) == 0 {
		return errors.New("no log file was kept")
	}
	return nil
}

func checkKeptLogFiles(c *cluster) error {
	return c.with(func(ch *amqp.Channel) error {
		for q := range keptQueues - 1 {
			for i := range keptMessages {
				m, _, err := ch.Get(keptQueue(q), true)
				if err != nil {
					return err
				}
				if !bytes.Equal(m.Body, keptBody(q, i)) {
					return fmt.Errorf("message %d of %s begins with %.16q", i, keptQueue(q), m.Body)
				}
			}
		}
		return nil
	})
}
