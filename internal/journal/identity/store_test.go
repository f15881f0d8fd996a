package identity_test

import (
	"testing"

	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
)

func TestBindingIsDurableAndExclusive(t *testing.T) {
	r := rig.New(t)
	r.Must(r.Identity.Bind(11, 2))
	r.Must(r.Identity.RaiseVersion(3))
	store := r.AfterPowerFailure().Identity
	journaltest.Expect(t, "cluster", store.Report().Cluster, 11)
	journaltest.Expect(t, "version", store.Report().Version, 3)
	r.Must(store.Bind(11, 2))
	journaltest.ExpectError(t, "another node", store.Bind(11, 3), "already belongs to node 2")
}

func TestUncleanShutdownIsReportedUntilItIsRegistered(t *testing.T) {
	r := rig.New(t)
	r.Must(r.Identity.SaveRun(false))
	r = r.AfterPowerFailure()
	r.Must(r.Identity.SaveRun(true))
	r = r.AfterPowerFailure()
	journaltest.Expect(t, "unclean before the registration", r.Identity.Report().Owes, true)
	r.Must(r.Identity.MarkRegistered())
	r.Must(r.Identity.SaveRun(true))
	journaltest.Expect(t, "unclean after the registration", r.AfterPowerFailure().Identity.Report().Owes, false)
}

func TestReplacementIDKeepsItsFormatVersion(t *testing.T) {
	r := rig.New(t)
	r.Must(r.Identity.ReplaceDiskID(8))
	r.Must(r.Identity.Bind(11, 2))
	journaltest.Expect(t, "version", r.AfterPowerFailure().Identity.Report().Version, 2)
}
