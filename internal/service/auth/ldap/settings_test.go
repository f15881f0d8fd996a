package ldap

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/service/auth/authtest"
)

func TestInvalidSettingsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"servers.1=ldap://host":                                 "use a host name",
		"timeout=infinity":                                      "use a number",
		"use_ssl=true;use_starttls=true":                        "only one",
		"ssl_options.cacertfile=ca.pem":                         "requires auth_ldap.use_ssl",
		"user_dn_pattern=cn=admin,dc=org":                       "must contain ${username}",
		"user_dn_pattern=cn=${username},ou=${vhost}":            "must contain ${username}",
		"dn_lookup_attribute=uid":                               "requires auth_ldap.dn_lookup_base",
		"dn_lookup_attribute=uid)(x;dn_lookup_base=dc=org":      "not the name of an attribute",
		"other_bind.user_dn=cn=service":                         "one of .password and .password_file",
		"other_bind.password=hunter2":                           "other_bind.user_dn",
		"other_bind.pasword=hunter2":                            "unsupported setting auth_ldap.other_bind.pasword",
		"port=0":                                                "from 1 to 65535",
		"port=65536":                                            "from 1 to 65535",
		"servers.1=":                                            "invalid server",
		"servers.x=host":                                        "unsupported setting auth_ldap.servers.x",
		"servers.=host":                                         "unsupported setting auth_ldap.servers.",
		"use_ssl=true;ssl_options.certfile=a":                   "or neither",
		"dn_lookup_base=org":                                    "not a distinguished name",
		"groups.a.dn=org":                                       "groups.a.dn",
		finder:                                                  "dn_lookup_bind requires",
		service + "other_bind=anon":                             "set either",
		byUID + finder + "user_bind_pattern=${ad_user}":         "has no effect",
		"anon_auth=true":                                        "use false",
		"queries.tags=[]":                                       "unsupported setting",
		"groups.a.tags=administrator":                           "groups.a.dn",
		"groups.a.dn=cn=a;groups.a.nested=true":                 "requires auth_ldap.group_lookup_base",
		"groups.a.dn=*;groups.a.read=.*":                        "vhosts is required",
		"groups.a.dn=*;groups.a.vhosts=/;groups.a.topic_read=(": "invalid auth_ldap.groups.a.topic_read",
		"groups.a.dn=*;groups.a.vhosts=/;groups.a.read=*":       `invalid auth_ldap.groups.a.read "*": missing argument`,
		"groups.a.dn=*;groups.a.rules.1=allow read topic":       "exactly one",
		"groups.a.dn=*;groups.a.rules.1=allow admin cluster":    "unknown operation",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestIneffectiveSettingsCauseWarnings(t *testing.T) {
	const denies = "groups.a.rules.1=deny all topic secret*"
	for text, want := range map[string]string{
		"groups.a.vhosts=/;groups.a.read=^{username}$;groups.a.tags=management;" + denies:      "",
		"groups.a.vhosts=/;groups.a.topic_read=^${username}":                                   "topic_read: ${username} is not a variable",
		"groups.a.tags=management, adminstrator":                                               `"adminstrator" grants no access`,
		"groups.a.rules.1=deny all topic *secret":                                              "only at the end",
		"groups.a.rules.1=deny all topic *":                                                    "",
		"group_lookup_base=OU=Groups;" + denies:                                                "",
		"group_lookup_base=ou=people;" + denies:                                                "only its direct members",
		"group_lookup_base=ou=people;groups.a.nested=false;" + denies:                          "",
		"group_lookup_base=ou=groups;groups.a.nested=true;groups.a.member_attribute=memberUid": "nested has no effect",
		"port=3268;" + denies:                                                                  "universal group",
		"port=3268;group_lookup_base=ou=people":                                                "",
		"port=3268;groups.a.dn=*;" + denies:                                                    "",
		"group_lookup_base=ou=people;groups.a.nested=true":                                     "only its direct members",
		"port=3269;" + denies:                                                                  "universal group",
	} {
		s, err := parse("groups.a.dn=cn=a,ou=groups;" + text)
		if got := strings.Join(s.Warnings, "; "); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q (%v), want %q", text, got, err, want)
		}
	}
}

func TestServersGetThePortOfTheirProtocol(t *testing.T) {
	for text, want := range map[string]string{"": "[127.0.0.1:389]", "use_ssl=true;servers.2=::1": "[127.0.0.1:636 [::1]:636]",
		"port=1": "[127.0.0.1:1]", "use_starttls=true;port=65535": "[127.0.0.1:65535]"} {
		s := authtest.Must(parse(text))
		authtest.Equal(t, text, fmt.Sprint(s.servers, strings.Contains(s.Insecurity(), "without TLS")), fmt.Sprint(want, " ", !strings.Contains(text, "use_")))
	}
	authtest.Equal(t, "one error for each mistake", strings.Count(authtest.ErrorOf(parse("a.b.c=1;groups.d=1;other_bind=anon;"+service)).Error(), "\n"), 2)
	authtest.Error(t, "no settings", authtest.ErrorOf(Parse(nil)), "servers.1 is required")
}

func TestSettingsMustFitTheRoleOfTheBackend(t *testing.T) {
	const tags = "groups.a.dn=*;groups.a.tags=management;"
	for _, row := range []struct {
		settings                    string
		authorizes, withoutPassword bool
		want                        string
	}{
		{"", false, false, ""},
		{"", true, false, "no permissions"},
		{tags, false, false, ""},
		{tags + "groups.a.vhosts=/", false, false, "can only have tags"},
		{tags + "groups.a.rules.1=deny all topic x", false, false, "can only have tags"},
		{tags + "groups.a.vhosts=/", true, false, ""},
		{tags, true, true, "only with auth_ldap.other_bind.user_dn"},
		{tags + service, true, true, ""},
	} {
		authtest.Error(t, fmt.Sprint(row), authtest.Must(parse(row.settings)).CheckRole(row.authorizes, row.withoutPassword), row.want)
	}
}

func TestAmbiguousSpellingsOfNamesAreRefused(t *testing.T) {
	for name, valid := range map[string]bool{"Ann Lee": true, `CORP\ann`: true, "jürgen": true, "山田": true, "": false, " ann": false,
		"Ann  Lee": false, "ａnn": false, "a\u00adnn": false, "a\u034fnn": false, "ann\x00": false, "ju\u0308rgen": false, "\xff": false} {
		if err := checkName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestUnencryptedConnectionToAnotherHostMustBeChosen(t *testing.T) {
	for text, want := range map[string]bool{
		"servers.2=dc.example":                    false,
		"servers.1=10.0.0.1;use_starttls=false":   false,
		"servers.1=dc.example;use_ssl=false":      true,
		"servers.1=dc.example;use_ssl=true":       true,
		"servers.1=dc.example;use_starttls=true":  true,
		"servers.1=localhost;servers.2=127.0.0.2": true,
	} {
		_, err := parse(text)
		authtest.Equal(t, text+" is accepted", err == nil, want)
	}
}
