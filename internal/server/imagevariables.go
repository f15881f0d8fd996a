package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"trine/internal/cli/remote"
	"trine/internal/node"
	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/server/configimport"
)

// The variables that the container image sets: it is one, and where its configuration file is.
const (
	imageVariable  = remote.ImageVariable
	configVariable = "TRINE_CONFIG"
)

// adoptImages applies the variables and mounted files of the three brokers' images, in Trine's own image only. They
// override the configuration file, which readFile applies, and Trine's variables override them.
func (c *config) adoptImages(container configimport.Container, readFile func() error) error {
	isSet := func(name string) bool {
		return slices.ContainsFunc(container.Environment, func(v string) bool { return strings.HasPrefix(v, name+"=") && v != name+"=" })
	}
	if !isSet(imageVariable) {
		return nil
	}
	r := configimport.ReadContainer(container)
	c.adopted, c.inImage = r.Lines, true
	for _, l := range c.adopted {
		if l.Status == configimport.Unresolved && l.Instead != "" && isSet(variable(l.Instead)) {
			l.Status, l.Why = configimport.Skipped, "replaced by "+variable(l.Instead)
		}
	}
	apply := func(defaults bool) error {
		for _, l := range c.adopted {
			if l.Default != defaults {
				continue
			}
			if err := c.decode(l.TOML()); err != nil {
				return fmt.Errorf("%s %s: %w", cmp.Or(l.Place, "environment variable"), l.Name, err)
			}
		}
		return nil
	}
	if err := cmp.Or(apply(true), readFile(), apply(false)); err != nil {
		return err
	}
	// Close what the image's own file opens. A list of specific networks is the operator's decision.
	switch {
	case r.LoginRequired && (c.anonymousLikeGuest() || slices.Contains(c.AnonymousFrom, "0.0.0.0/0")):
		c.AnonymousFrom = []string{"none"}
	case r.KafkaStaysOpen && c.anonymousLikeGuest():
		c.AnonymousFrom = slices.Clone(allNetworks)
	}
	if s := of[*amqp.Settings](c); r.GuestClosed && !slices.Contains(s.Loopback, "guest") {
		s.Loopback = append(s.LoopbackUsers(), "guest")
	}
	return nil
}

// stopsStart reports whether a variable of another image prevents the node from starting.
func (c *config) stopsStart(l *configimport.Line) bool {
	return l.Status == configimport.Unresolved && !l.Matches(c.IgnoreVariables) && !(l.Membership && node.Formed(c.Data))
}

// checkAdopted returns an error that names the variables of other images that cannot have their effect in Trine.
func (c *config) checkAdopted() error {
	var list strings.Builder
	for _, l := range c.adopted {
		if !c.stopsStart(l) {
			continue
		}
		if fmt.Fprintf(&list, "\n  %s", l); l.Instead != "" {
			fmt.Fprintf(&list, " (%s)", variable(l.Instead))
		}
	}
	if list.Len() == 0 {
		return nil
	}
	return fmt.Errorf("cannot apply these settings or files for another broker's container image:%s\n"+
		"Resolve or remove them, or accept the difference with %s=NAME,NAME", &list, variable("ignore-variables"))
}

// logAdopted logs the result for each variable and mounted setting of another image. It never logs values.
func (c *config) logAdopted(log *slog.Logger) {
	for _, l := range c.adopted {
		if l.Instead == configimport.DefinitionsKey && of[*amqp.Settings](c).Definitions != "" {
			continue
		}
		attrs := []any{"variable", l.Name}
		if l.Place != "" && l.Place != l.Name {
			attrs = append(attrs, "file", l.Place)
		}
		if l.Why != "" {
			attrs = append(attrs, "why", l.Why)
		}
		for _, s := range l.Became {
			attrs = append(attrs, "sets", s.Key)
		}
		switch l.Status {
		case configimport.Skipped:
			log.Info("ignoring setting of a RabbitMQ, Kafka or RocketMQ image", attrs...)
		case configimport.Imported:
			log.Info("applied setting of a RabbitMQ, Kafka or RocketMQ image", attrs...)
		default:
			log.Warn("setting of a RabbitMQ, Kafka or RocketMQ image has a different effect in Trine", attrs...)
		}
	}
	if c.inImage && !c.witness() && !c.acceptsRemoteClients() {
		log.Warn("no client listener is reachable from outside the container", "remedy",
			"TRINE_CONFIG replaces the image's defaults, so set each listener, as in TRINE_AMQP_LISTEN=0.0.0.0:5672")
	}
}
