package doctor

import (
	"strings"

	"trine/internal/admin/health"
)

const ofUsers = "users"

// initialUser checks the user that a node would create at its first start.
func (e *examination) initialUser() {
	if e.running == 0 && e.CreatesRemoteGuest {
		e.warn(ofUsers, "set --default-pass-file (in a container, RABBITMQ_DEFAULT_PASS), or add guest to --loopback-users",
			"a new cluster would accept the default password of user guest from the network")
	}
}

// defaultPassword reports the running nodes that accept the default password from the network.
func (e *examination) defaultPassword(warnings []health.Warning) {
	for _, w := range warnings {
		if w.Kind == health.DefaultPasswordWarning {
			what, remedy, _ := strings.Cut(w.Text, "; ")
			e.warn(ofUsers, remedy, "%s", what)
		}
	}
}
