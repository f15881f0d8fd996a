package acl

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// expectUser checks an account. want has its password, its tags, and the words super and disabled if they apply. It is
// empty if the user must not exist.
func (n *node) expectUser(subject any, name, want string) {
	n.t.Helper()
	a, exists := n.Gate.Account(name)
	var words []string
	for _, p := range []string{password, "7-bytes"} {
		if n.Gate.Snapshot().Knows(name, p) {
			words = append(words, p)
		}
	}
	if words = append(words, a.Tags...); a.Super {
		words = append(words, "super")
	}
	if a.Disabled {
		words = append(words, "disabled")
	}
	if got := strings.Join(words, " "); got != want || exists != (want != "") {
		n.t.Errorf("%+v: user %s exists: %t, with %q; want %q", subject, name, exists, got, want)
	}
}

// addSpecialUsers adds two more administrators, and a disabled user.
func (n *node) addSpecialUsers() {
	n.addUser(auth.Account{Name: "manager", Tags: []string{"monitoring", auth.AdministratorTag}})
	n.addUser(auth.Account{Name: "superuser", Super: true})
	n.addUser(auth.Account{Name: "former", Disabled: true})
}

func TestUserIsCreatedUpdatedAndDeleted(t *testing.T) {
	n := newNode(t)
	for _, row := range []struct {
		sender           string
		code             int
		name, body, want string
		puts             int
	}{
		{"ops", wire.CreateUser, "new", `{"password":"7-bytes"}`, "7-bytes", 1},
		{"root", wire.CreateUser, "new", `{"password":"7-bytes","userType":"super","userStatus":"Disable"}`, "7-bytes administrator disabled", 1},
		{"ops", wire.CreateUser, "shopper", `{"password":"first-password"}`, password, 0}, // mqadmin repeats it for each broker
		{"ops", wire.UpdateUser, "shopper", `{"userStatus":"disable","username":"ops"}`, password + " disabled", 1},
		{"ops", wire.UpdateUser, "former", `{"userStatus":"enable"}`, password, 1},
		{"ops", wire.UpdateUser, "former", `{"userType":"Normal"}`, password + " disabled", 1},
		{"root", wire.UpdateUser, "shopper", `{"userType":"Super"}`, password + " administrator", 1},
		{"root", wire.UpdateUser, "manager", `{"userType":"Super"}`, password + " monitoring administrator", 1},
		{"root", wire.UpdateUser, "manager", `{"userType":"Normal","password":"7-bytes"}`, "7-bytes monitoring", 1},
		{"root", wire.UpdateUser, "superuser", `{"userType":"Normal"}`, password, 1},
		{"ops", wire.DeleteUser, "shopper", "", "", 1},
		{"root", wire.DeleteUser, "manager", "", "", 1},
		{"ops", wire.DeleteUser, "unknown", "", "", 0},
	} {
		n.resetUsers()
		n.addSpecialUsers()
		n.connect("10.0.0.1").expect(testRequest{user: row.sender, code: row.code, fields: "username=" + row.name, body: row.body}, wire.Success, "")
		if n.expectUser(row, row.name, row.want); len(n.Puts) != row.puts {
			t.Errorf("%+v: got %d changes", row, len(n.Puts))
		}
	}
}

func TestInvalidOrForbiddenChangeOfAUserIsRefused(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.addSpecialUsers()
	const onlySuper = "The super user can only be update by super user"
	for _, row := range []struct {
		sender     string
		code       int
		name, body string
		reply      int
		remark     string
	}{
		{"root", wire.CreateUser, "new", `{`, wire.SystemError, "invalid user in request body"},
		{"root", wire.UpdateUser, "", `{"username":"shopper"}`, wire.InvalidParameter, "The username is blank"},
		{"root", wire.GetUser, "", "", wire.InvalidParameter, "The username is blank"},
		{"root", wire.CreateUser, "new", `{"password":" "}`, wire.NoPermission, "password can not be blank"},
		{"root", wire.CreateUser, "shopper", `{"password":"other"}`, wire.NoPermission, "The user is existed"},
		{"root", wire.CreateUser, "shopper", `{"password":"first-password","userType":"Super"}`, wire.NoPermission, "The user is existed"},
		{"root", wire.UpdateUser, "unknown", `{}`, wire.NoPermission, "The user is not exist"},
		{"ops", wire.CreateUser, "new", `{"password":"p","userType":"Super"}`, wire.SystemError, "The super user can only be create by super user"},
		{"ops", wire.UpdateUser, "ops", `{"userType":"Super"}`, wire.NoPermission, onlySuper},
		{"ops", wire.UpdateUser, "manager", `{"password":"p"}`, wire.NoPermission, onlySuper},
		{"ops", wire.UpdateUser, "superuser", `{"userStatus":"disable"}`, wire.NoPermission, onlySuper},
		{"ops", wire.DeleteUser, "manager", "", wire.NoPermission, onlySuper},
	} {
		n.refuses(testRequest{user: row.sender, code: row.code, fields: "username=" + row.name, body: row.body}, row.reply, row.remark)
	}
	n.resetUsers()
	n.refuses(testRequest{user: "root", code: wire.DeleteUser, fields: "username=root"}, wire.NoPermission, "is the last administrator")
}

func TestUsersAreListedWithoutPasswords(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.addSpecialUsers()
	const (
		former    = `{"userStatus":"disable","userType":"Normal","username":"former"}`
		shopper   = `{"userStatus":"enable","userType":"Normal","username":"shopper"}`
		manager   = `{"userStatus":"enable","userType":"Super","username":"manager"}`
		superuser = `{"userStatus":"enable","userType":"Super","username":"superuser"}`
	)
	for _, row := range []struct {
		code         int
		fields, want string
	}{
		{wire.GetUser, "username=shopper", shopper},
		{wire.GetUser, "username=unknown", ""},
		{wire.ListUsers, "filter=er", "[" + former + "," + manager + "," + shopper + "," + superuser + "]"},
		{wire.ListUsers, "filter=unknown", ""},
	} {
		if got := n.admin(row.code, row.fields, ""); got != row.want {
			t.Errorf("request %d with %s: got %s, want %s", row.code, row.fields, got, row.want)
		}
	}

	c := n.connect("10.0.0.1")
	c.send(testRequest{user: "root", code: wire.GetUser, fields: "username=new"})
	n.AddUser("new")
	if n.settle(); len(c.response().Body) == 0 {
		t.Error("the node has responded before its metadata was current")
	}
}

func TestChangeIsRepeatedOnlyAfterAConflict(t *testing.T) {
	n := newNode(t)
	conflicts := func(count int) []error { return slices.Repeat([]error{&core.Error{Kind: core.Conflict}}, count) }
	for _, row := range []struct {
		errors      []error
		code, puts  int
		user, audit string
	}{
		{conflicts(20), wire.Success, 21, "", "root user.delete success"},
		{[]error{&core.Error{Kind: core.NotWritable}}, wire.ServiceNotAvailable, 1, password, "root user.delete failure"},
	} {
		n.resetUsers()
		n.NextPutErrs = row.errors
		c := n.connect("10.0.0.1")
		c.expect(testRequest{user: "root", code: wire.DeleteUser, fields: "username=shopper"}, row.code, "")
		n.expectUser(row, "shopper", row.user)
		if got := c.audited(); len(n.Puts) != row.puts || !slices.Equal(got, []string{row.audit}) {
			t.Errorf("%+v: got %d attempts and the audit records %q", row, len(n.Puts), got)
		}
	}
}
