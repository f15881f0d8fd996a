package server

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"trine/internal/protocol"
	kafka "trine/internal/protocol/kafka/setup"
	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/server/configimport"
)

// adoptOAuthSettings moves the OAuth settings that have RabbitMQ's or Kafka's names from [amqp.settings] and
// [kafka.settings] to [oauth]. It copies the protocols' settings, which c may share with another config.
func (c *config) adoptOAuthSettings() error {
	found := map[string]string{}
	withoutOAuth := func(settings protocol.Borrowed) protocol.Borrowed {
		rest, before := protocol.Borrowed{}, len(found)
		for name, value := range settings.Flat() {
			if configimport.IsOAuthSetting(name) {
				found[name] = value
			} else {
				rest[name] = value
			}
		}
		if len(found) == before {
			return settings
		}
		return rest
	}
	amqpSettings, kafkaSettings := *of[*amqp.Settings](c), *of[*kafka.Settings](c)
	amqpSettings.Settings, kafkaSettings.Settings = withoutOAuth(amqpSettings.Settings), withoutOAuth(kafkaSettings.Settings)
	if len(found) == 0 {
		return nil
	}
	c.protocols = slices.Clone(c.protocols)
	for i, p := range c.protocols {
		switch p.(type) {
		case *amqp.Settings:
			c.protocols[i] = &amqpSettings
		case *kafka.Settings:
			c.protocols[i] = &kafkaSettings
		}
	}
	var errs []error
	for _, l := range configimport.OAuthSettings(found).Lines {
		errs = append(errs, c.adoptOAuthSetting(l))
	}
	return errors.Join(errs...)
}

func (c *config) adoptOAuthSetting(l *configimport.Line) error {
	if l.Status == configimport.Unresolved {
		return fmt.Errorf("invalid setting %s", l)
	}
	if l.Why != "" {
		c.oauthRemarks = append(c.oauthRemarks, l)
	}
	converted := preset()
	if err := converted.decode(l.TOML()); err != nil {
		return fmt.Errorf("invalid setting %s: %w", l.Name, err)
	}
	for _, s := range l.Became {
		field, value := c.fields()[s.Key], converted.fields()[s.Key]
		isSet := !reflect.DeepEqual(field.Interface(), anyConfig().fields()[s.Key].Interface())
		if isSet && !reflect.DeepEqual(field.Interface(), value.Interface()) {
			return fmt.Errorf("%s = %v and %s = %v conflict: they are the same setting", l.Name, value, s.Key, field)
		}
		field.Set(value)
	}
	return nil
}
