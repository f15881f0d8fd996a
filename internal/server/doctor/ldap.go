package doctor

const ofLDAP = "ldap"

// directory checks the LDAP servers from this host.
func (e *examination) directory() {
	if e.Directory == nil {
		return
	}
	if why := e.Directory.Insecurity(); why != "" {
		e.warn(ofLDAP, "set auth_ldap.use_ssl or auth_ldap.use_starttls, and auth_ldap.ssl_options.verify = verify_peer", "%s", why)
	}
	for _, warning := range e.Directory.Warnings {
		e.warn(ofLDAP, "correct the setting; see docs/security/LDAP.md", "%s", warning)
	}
	if !e.LocalUsers {
		e.warn(ofLDAP, "add internal to auth_backends", "local administrators cannot log in, even while the directory is down")
	}
	for _, s := range e.Directory.Probe(e.ctx) {
		for _, entry := range s.Missing {
			e.problem(ofLDAP, "correct the DN, or allow the service account to read it", "%s has no entry for %s", s.Server, entry)
		}
		if s.Err != nil {
			e.problem(ofLDAP, "check auth_ldap.servers, auth_ldap.port, auth_ldap.ssl_options and the service account's password",
				"logins with the directory at %s fail: %v", s.Server, s.Err)
		} else if len(s.Missing) == 0 {
			e.ok(ofLDAP, "the directory at %s responds; to test a user, run trine acl check USER --login", s.Server)
		}
	}
}
