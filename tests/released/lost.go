package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// lostTransactions is a partition that was set aside with a committed and an aborted transaction, and whose lost
// messages were counted. Its link no longer exists.
var lostTransactions = feature{"lost-transactions", forVersions(9, 0, func(c *cluster) error {
	commit, abort := kgo.TryCommit, kgo.TryAbort
	return c.withPeer(func(peer *cluster) error {
		return steps(
			func() error { return c.createLinked("counted") },
			func() error { return peer.follow(c, "counted") },
			peer.link("pause counted"),
			func() error { return c.transact("counted-abort", records("counted-log", 0, 20, 2), &abort) },
			func() error { return c.transact("counted-commit", records("counted-log", 0, 22, 3), &commit) },
			func() error { _, err := c.settled("counted-log", 23); return err },
			peer.link("promote counted --force --yes"),
			func() error { return c.shows("trine/v1/role", `"phase":"fenced"`) },
			c.link("rejoin counted --yes"),
			c.link("status counted --wait 1m"),
			c.link("promote counted --force --yes"),
			c.link("delete counted --force --yes"))
	})
}), func(c *cluster) error {
	out, err := c.run("link lost export counted-log")
	if n := strings.Count(out, "\n"); err != nil || n != 3 {
		return fmt.Errorf("%d lost messages exported, want 3: %v", n, err)
	}
	return c.shows("trine/v1/standby/lost", `"from":20,"end":27,"count":3}`)
}}

// recordedLoss is the possible loss that the forced promotion in lostTransactions has left in the metadata.
var recordedLoss = feature{"recorded-loss", forVersions(15, 0, showsPromotionLoss), showsPromotionLoss}

func showsPromotionLoss(c *cluster) error {
	return c.shows("trine/v1/events?kind=loss", `"cause":"standby_promotion"`)
}
