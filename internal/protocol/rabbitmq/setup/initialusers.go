package setup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/schema"
)

// initialUsers returns the function that replaces guest in a new cluster, or nil if no users are configured.
func (c *Settings) initialUsers(service *operations.Service, first model.FirstUser, definitions []byte,
	log *slog.Logger) func(context.Context) error {
	if user := c.UserWithoutPassword(); user != "" {
		log.Warn("default_user was not created because no password is set", "user", user)
		first = model.FirstUser{}
	}
	if c.witnessDefinitions != "" {
		definitions, _ = readDefinitions(c.witnessDefinitions) // a witness does not need the file
	}
	configured, defined := first != model.FirstUser{}, schema.DefinedUsers(definitions)
	first.Name, first.Password = cmp.Or(first.Name, "guest"), cmp.Or(first.Password, "guest")
	first.VHost = cmp.Or(first.VHost, "/")
	if len(defined) > 0 && isDefaultUser(first) {
		return func(ctx context.Context) error {
			replaced, err := schema.ReplaceGuest(ctx, service, definitions, first.VHost)
			if err != nil {
				return fmt.Errorf("--definitions %q: %w", cmp.Or(c.Definitions, c.witnessDefinitions), err)
			}
			if replaced {
				log.Info("created the users of the definitions file instead of the default user", "users", len(defined))
			}
			return nil
		}
	}
	if !configured {
		return nil
	}
	if slices.Contains(defined, first.Name) {
		log.Warn("definitions file overrides the password and tags of default_user", "user", first.Name)
	}
	return func(ctx context.Context) error { return createFirstUser(ctx, service, first, log) }
}

// isDefaultUser reports whether u is guest with the password guest. Many configuration files repeat these defaults,
// which is not a request for an additional administrator.
func isDefaultUser(u model.FirstUser) bool {
	return cmp.Or(u.Name, "guest") == "guest" && cmp.Or(u.Password, "guest") == "guest"
}

// KeepsDefaultUser reports whether neither default_user nor the definitions replace guest in a new cluster.
func (c *Settings) KeepsDefaultUser() bool {
	o, err := c.options()
	users, _ := DefinedUsers(cmp.Or(c.Definitions, c.witnessDefinitions))
	return err == nil && isDefaultUser(o.amqp.First) && len(users) == 0
}

// DefinedUsers reads a definitions file, and returns the names of its users.
func DefinedUsers(path string) ([]string, error) {
	file, err := readDefinitions(path)
	return schema.DefinedUsers(file), err
}

// createFirstUser creates the administrator of a new cluster. An older cluster keeps its users.
func createFirstUser(ctx context.Context, service *operations.Service, u model.FirstUser, log *slog.Logger) error {
	created, err := schema.CreateFirstUser(ctx, service, u)
	switch {
	case err != nil:
		return err
	case created:
		log.Info("created default user, replacing guest", "user", u.Name, "vhost", u.VHost)
	default:
		log.Info("default_user ignored because the cluster already has users", "user", u.Name)
	}
	return nil
}

func warnWithoutAdministrator(h *protocol.Host) {
	if h.Gate.LacksAdministrator() {
		h.Log.Warn("cluster has no administrator; to create one, restart a node with a --definitions file that contains it")
	}
}
