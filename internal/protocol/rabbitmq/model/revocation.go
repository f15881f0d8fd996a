package model

import (
	"errors"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// cancelUnauthorized cancels the consumers and publishers whose permission was revoked.
func (c *Client) cancelUnauthorized() {
	c.consumers.cancel(lostReadAccess)
	for _, ch := range c.sortedChannels() {
		ch.cancelPublishers(lostWriteAccess)
	}
}

// lostReadAccess returns an error if the user may no longer read the consumer's queue.
func lostReadAccess(cs *Consumer) error {
	if cs.Queue.Reply || cs.opts.Attach.Aside { // basic.get checks the permission each time
		return nil
	}
	err := cs.channel.client.rights.May(acl.Read, auth.Queue, cs.Queue.Name)
	if err == nil && cs.opts.Authorize != nil {
		err = cs.opts.Authorize()
	}
	return onlyDenial(err)
}

// lostWriteAccess returns an error if the user may no longer write to the publisher's fixed target.
func lostWriteAccess(p *Publisher) error {
	if p.opts.Authorize == nil {
		return nil
	}
	return onlyDenial(p.opts.Authorize())
}

// onlyDenial returns err if it refuses access, and nil otherwise, for example if a backend has not decided yet.
func onlyDenial(err error) error {
	if e := (*wire.Error)(nil); errors.As(err, &e) && e.Code == wire.AccessRefused {
		return err
	}
	return nil
}
