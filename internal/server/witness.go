package server

import (
	"errors"
	"slices"

	"trine/internal/node"
)

// roleWitness is a member of a cluster that votes and keeps no messages: a small third machine, so that
// two others go on whichever one fails.
const roleWitness = "witness"

// witnessMemory is what a witness uses at the most, unless --memory-max says otherwise.
const witnessMemory = "64MiB"

func (c *config) witness() bool { return slices.Contains(c.Roles, roleWitness) }

// asWitness closes the clients' ports of a witness. Others see no listeners of it but HTTP.
func (c *config) asWitness() error {
	if !c.witness() {
		return nil
	}
	if len(c.Roles) > 1 {
		return errors.New("--roles witness cannot be combined with other roles: a witness serves no clients")
	}
	if len(c.Peers) == 0 && !node.Formed(c.Data) {
		return errors.New("--roles witness requires --peers: list the other nodes of the cluster")
	}
	for _, p := range c.protocols {
		p.Off()
	}
	c.HTTP.Kafka, c.HTTP.RocketMQ = off, off
	if c.MemoryMax == memoryShare {
		c.MemoryMax = witnessMemory
	}
	return nil
}
