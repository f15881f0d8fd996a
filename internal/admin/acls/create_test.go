package acls

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func create(t *testing.T, c *authtest.Cluster, query string) (*Created, error) {
	t.Helper()
	op, err := PlanCreate(c, c.Gate.Snapshot(), selector(t, query))
	if err != nil {
		return nil, err
	}
	return &op.Result, op.Apply(t.Context())
}

func remove(t *testing.T, c *authtest.Cluster, query string) (*Rules, error) {
	t.Helper()
	op, err := PlanDelete(c, c.Gate.Snapshot(), selector(t, query))
	if err != nil {
		return nil, err
	}
	return op.Result, op.Apply(t.Context())
}

// repeated returns a parameter with n different values.
func repeated(parameter string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, " %s=name%d", parameter, i)
	}
	return b.String()
}

func TestSelectorIsExpandedIntoRules(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	const allow, deny = "effect=allow user=ann ", "effect=deny user=ann "
	for query, want := range map[string][]string{
		allow + "producer=true topic=t":                                     {"allow ann write topic t"},
		allow + "consumer=true topic=t* group=g":                            {"allow ann read topic t*", "allow ann read group g"},
		allow + "producer=true consumer=true topic=*":                       {"allow ann write topic *", "allow ann read topic *"},
		allow + "group=g transactional_id=x":                                {"allow ann read group g", "allow ann write transactional-id x"},
		allow + "producer=true operation=create topic=t":                    {"allow ann write topic t", "allow ann create topic t"},
		allow + "consumer=true operation=delete group=g":                    {"allow ann read group g", "allow ann delete group g"},
		allow + "producer=true operation=write topic=t":                     {"allow ann write topic t"},
		allow + "operation=describe group=g":                                {"allow ann describe group g"},
		allow + "operation=DESCRIBE_CONFIGS cluster=true":                   {"allow ann describe-configs cluster"},
		allow + "operation=All topic=t cluster=true":                        {"allow ann all topic t", "allow ann all cluster"},
		allow + "operation=read literal=true topic=t*":                      {"allow ann read topic 't*'"},
		allow + "operation=read topic=t topic=t topic=u":                    {"allow ann read topic t", "allow ann read topic u"},
		allow + "operation=read operation=write group=g transactional_id=x": {"allow ann read group g", "allow ann write transactional-id x"},
		allow + "group=g host=10.1.2.3/8 host=*":                            {"allow ann read group g from 10.0.0.0/8", "allow ann read group g"},
		allow + "user=User:bob user=* user=ANONYMOUS group=g":               {"allow ann read group g", "allow bob read group g", "allow * read group g", "allow ANONYMOUS read group g"},
		deny + "topic=t group=g":                                            {"deny ann all topic t", "deny ann all group g"},
		deny + "producer=true topic=t":                                      {"deny ann write topic t"},
		deny + "consumer=true topic=t":                                      {"deny ann read topic t"},
		deny + "operation=delete topic=t":                                   {"deny ann delete topic t"},
	} {
		c.Reset()
		for _, created := range []int{len(want), 0} { // the second request changes nothing
			result, err := create(t, c, query)
			if err != nil || result.Created != created || len(c.Puts) != 1 {
				t.Fatalf("%s: got %+v and %v after %d changes, want %d new rules", query, result, err, len(c.Puts), created)
			}
			c.ExpectACLs(query, result.Items, want...)
			c.ExpectRules(query, want...)
		}
	}
}

func TestInvalidSelectorCreatesNothing(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	const allow = "effect=allow user=ann "
	for query, want := range map[string]string{
		"user=ann group=g":                                   "an effect is required",
		"effect=permit user=ann group=g":                     `unknown effect "permit"`,
		"effect=allow group=g":                               "a user is required",
		"effect=allow user=User: group=g":                    "user must not be empty",
		allow + "operation=read":                             "a resource is required",
		allow + "group=g transactional_id=":                  "transactional id must not be empty",
		allow + "literal=true group=*":                       `the name "*" cannot be literal`,
		allow + "group=g host=localhost":                     `invalid host "localhost"`,
		allow + "group=g operation=publish":                  `unknown operation "publish" (use read, write, create, delete, alter, describe, describe-configs, alter-configs, idempotent-write, cluster-action, all)`,
		allow + "transactional_id=x operation=read":          "operation read does not apply to the transactional-id (use --operation write, describe or all)",
		allow + "group=g topic=t":                            "no operation is specified for the topic (use --producer, --consumer, or --operation read, write, create,",
		allow + "producer=true cluster=true":                 "no operation is specified for the cluster (use --operation read,",
		allow + "group=g group=" + strings.Repeat("g", 5000): "pattern is too long",
	} {
		_, err := create(t, c, query)
		expectInvalid(t, query, err, want)
	}
	if len(c.Puts) > 0 {
		t.Errorf("got the changes %v", c.Puts)
	}

	c.NextPutErrs = []error{errors.ErrUnsupported}
	if _, err := create(t, c, allow+"group=g"); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the error of the metadata change", err)
	}
}

func TestOneRequestCreatesAtMost1000Rules(t *testing.T) {
	for _, row := range []struct{ users, hosts, groups int }{{10, 2, 50}, {11, 7, 13}, {1, 1, 1001}} {
		query := "effect=allow" + repeated("user", row.users) + strings.Repeat(" host=*", row.hosts) + repeated("group", row.groups)
		rules, err := selector(t, query).expand()
		if n := row.users * row.hosts * row.groups; n > 1000 {
			expectInvalid(t, fmt.Sprint(row), err, "too many rules")
		} else if err != nil || len(rules) != n {
			t.Errorf("%+v: got %d rules and %v", row, len(rules), err)
		}
	}
}

func TestIneffectiveRulesCauseWarnings(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	c.AddUser("ann")
	c.AddUser("ANONYMOUS")
	c.AddUser("root", auth.AdministratorTag)
	c.AddUser("http:root", auth.AdministratorTag)
	const ann = "effect=allow user=ann operation=read "
	for query, want := range map[string][]string{
		ann + "topic=orders.v1-%25|$_* group=a/b":          nil,
		ann + "group=g user=* user=http:bob":               nil,
		ann + "topic=* group=*":                            nil,
		ann + "group=g user=bob":                           {`user "bob" does not exist`},
		ann + "group=g user=ANONYMOUS":                     {`"ANONYMOUS" has a special meaning`},
		ann + "group=g user=root user=http:root":           {`user "root" is an administrator`, `user "http:root" is an administrator`},
		ann + "group=a,b":                                  {`the group name "a,b" is matched literally; specify each name separately`},
		ann + "group=*a":                                   {`the group name "*a" is matched literally; the only wildcard is a "*" at the end`},
		ann + "group=a,b group=*a literal=true":            nil,
		ann + "topic=a/b":                                  {`the rule for topic "a/b" has no effect, because a topic name cannot contain "/"`},
		ann + "topic=a,b":                                  {`a topic name cannot contain ","; specify each name separately`},
		ann + "topic=t consumer=true":                      {"no group is specified"},
		ann + "topic=t consumer=true group=g":              nil,
		"effect=deny user=ann topic=t consumer=true":       nil,
		"effect=allow user=ann topic=orders producer=true": nil,
	} {
		result, err := create(t, c, query)
		if err != nil {
			t.Fatalf("%s: %v", query, err)
		}
		expectWarnings(t, query, result.Warnings, want...)
	}
}

func TestRulesCannotNameDirectoryUsers(t *testing.T) {
	for backend, refused := range map[string]map[string]bool{
		auth.LDAPBackend: {"ldap:ann": true, "User:ldap:ann": true, "ann": false, "ldapann": false},
		auth.HTTPBackend: {"ldap:ann": false},
	} {
		c := withBackend(t, backend)
		for user, want := range refused {
			if err := RefuseDirectoryUsers(c.Gate, selector(t, "user=bob user="+user)); (err != nil) != want {
				t.Errorf("%s with the backend %s: got %v, want refused = %t", user, backend, err, want)
			}
		}
	}
}
