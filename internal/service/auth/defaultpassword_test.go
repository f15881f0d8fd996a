package auth_test

import (
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestDefaultPasswordIsReportedOnlyWhileRemoteClientsCanUseIt(t *testing.T) {
	g, _ := opened(t, auth.Options{RemoteClients: true})
	authtest.Equal(t, "guest is a loopback user", g.ExposesDefaultPassword(), false)
	g, _ = opened(t, auth.Options{LoopbackUsers: []string{}})
	authtest.Equal(t, "all listeners are local", g.ExposesDefaultPassword(), false)

	g, b := opened(t, auth.Options{RemoteClients: true, LoopbackUsers: []string{}})
	authtest.Equal(t, "a new cluster", g.ExposesDefaultPassword(), true)
	g.SetFirstUserPending(true)
	authtest.Equal(t, "guest is about to be replaced", g.ExposesDefaultPassword(), false)
	g.SetFirstUserPending(false)
	put(t, b, user(t, "guest", "another"))
	authtest.Equal(t, "another password", g.ExposesDefaultPassword(), false)
	put(t, b, user(t, "guest", "guest"))
	authtest.Equal(t, "the default password was set again", g.ExposesDefaultPassword(), true)
	put(t, b, auth.RemoveUser("guest"))
	authtest.Equal(t, "guest was deleted", g.ExposesDefaultPassword(), false)
}
