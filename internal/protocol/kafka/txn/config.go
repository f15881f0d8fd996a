package txn

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"trine/internal/core"
)

// Config is the rules of a Coordinator. Zero fields take Kafka's defaults.
type Config struct {
	TimeoutMsMax int32 // of a transaction: 15 min
	ExpirationMs int64 // of an id that nobody uses: 7 days

	// The partitions' leaders apply these two, and may be given other values while they run.
	ProducerExpirationMs int64 // of a producer that writes nothing: 1 day
	SkipVerification     bool  // of the partitions of version 1 transactions
}

func (c *Config) setDefaults() {
	c.TimeoutMsMax = cmp.Or(c.TimeoutMsMax, 15*60*1000)
	c.ExpirationMs = cmp.Or(c.ExpirationMs, 7*24*3600*1000)
	c.ProducerExpirationMs = cmp.Or(c.ProducerExpirationMs, 24*3600*1000)
}

// Timeout returns the longest that a transaction may take.
func (c Config) Timeout() core.Time {
	c.setDefaults()
	return core.Time(c.TimeoutMsMax) * core.Millisecond
}

// The names that the rules have in Kafka.
const (
	timeoutMax         = "transaction.max.timeout.ms"
	expiration         = "transactional.id.expiration.ms"
	producerExpiration = "producer.id.expiration.ms"
	verification       = "transaction.partition.verification.enable"
)

// Has reports whether a setting of a Kafka broker is one of the rules.
func (c *Config) Has(name string) bool {
	_, has := c.Shown()[name]
	return has
}

// Set changes a rule by the name that it has in Kafka.
func (c *Config) Set(name, value string) error {
	if name == verification {
		c.SkipVerification = strings.EqualFold(value, "false")
		if !c.SkipVerification && !strings.EqualFold(value, "true") {
			return fmt.Errorf("setting %q: invalid value %q (use true or false)", name, value)
		}
		return nil
	}
	v, err := strconv.ParseInt(value, 10, 32)
	if err != nil || v < 1 {
		return fmt.Errorf("setting %q: invalid value %q (use an integer from 1 to %d)", name, value, math.MaxInt32)
	}
	switch name {
	case timeoutMax:
		c.TimeoutMsMax = int32(v)
	case producerExpiration:
		c.ProducerExpirationMs = v
	default:
		c.ExpirationMs = v
	}
	return nil
}

// Shown returns all rules by their names in Kafka.
func (c Config) Shown() map[string]string {
	c.setDefaults()
	return map[string]string{
		timeoutMax:         strconv.Itoa(int(c.TimeoutMsMax)),
		expiration:         strconv.FormatInt(c.ExpirationMs, 10),
		producerExpiration: strconv.FormatInt(c.ProducerExpirationMs, 10),
		verification:       strconv.FormatBool(!c.SkipVerification),
	}
}
