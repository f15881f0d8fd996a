package ldap

import (
	"strings"
	"testing"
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
		settings := map[string]string{"servers.1": "host"}
		for setting := range strings.SplitSeq(text, ";") {
			name, value, _ := strings.Cut(setting, "=")
			settings[name] = value
		}
		if _, err := Parse(settings); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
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
		"port=3269;" + denies:                                                                  "universal group",
	} {
		settings := map[string]string{"servers.1": "host", "groups.a.dn": "cn=a,ou=groups"}
		for setting := range strings.SplitSeq(text, ";") {
			name, value, _ := strings.Cut(setting, "=")
			settings[name] = value
		}
		s, err := Parse(settings)
		if got := strings.Join(s.Warnings, "; "); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q (%v), want %q", text, got, err, want)
		}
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
