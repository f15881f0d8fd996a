package main

import "slices"

// table assigns every test to a tier. The parts run in this order. A test that no step owns runs in CI, so list a new
// test only to add it to the quick tier, to remove it from there, or to move it to the release tier.
// part.go describes the fields and the syntax.
var table = slices.Concat(quickTier, ciTier, everyRelease, rotation)

// computing lists the packages whose tests mostly compute, and that run faster with less garbage collection.
var computing = []string{"internal/core", "internal/journal", "internal/lint", "internal/sim", "internal/protocol/kafka/group",
	"internal/protocol/kafka/sharegroup", "internal/protocol/kafka/txn"}

// quickTier may take at most 1.5 times as long as the first build. Compiling and linking all tests would take longer,
// so it has only the main packages. Except in those that start real clusters, exclude a test that takes over a second.
var quickTier = []part{
	{name: "quick", tier: quick, steps: []step{{parallel: manyPackages, owns: []string{
		`./internal/sim -TestSeeds* -TestAChangedRetentionCountsAtOnce -TestAConsumerOnANodeThatWasCutOffGoesOn
			-TestACopyThatCameBackOutlivesAStart -TestACopyThatHadMoreThanItsNewLeaderKeepsItsBody -TestACopyThatIsOutrunComesNearer
			-TestAFillLacksNothingWhereItsCheckpointChanges -TestAGroupThatSleptServesAgain -TestAMoveTakesNoLeadershipAway
			-TestANewGroupNeedsNoFlushOfItsOwn -TestANewGroupServesWhateverBecameOfItsFirstLeader -TestANewTTLIsForNewMessagesOnly
			-TestAThirdNodeTakesTheWitnessesPlace -TestAutoDeleteQueueGoesWhenItsLeaderDiesWithItsLastConsumer
			-TestCatchUpFillsTheLinkWithoutDelayingLiveWrites -TestCatchUpKeepsTheRateLimits
			-TestCorruptReplicaIsRepairedFromAnEntryThatIsSlowToSend -TestCorruptResponsesDoNotCrashAStandby
			-TestDeliveriesDelayedByACutAreNotRepeatedAfterIt -TestDuplicateIsNotConfirmedWithTooFewZones
			-TestEveryChangeOfKindOutlivesAKill -TestGetAnswersAfterRest -TestGetAnswersWhileAQueueElectsItsLeader
			-TestGetReceivesExactlyOneMessageOnALossyLink -TestGetWithUnacknowledgedMessagesIsAnsweredOnce
			-TestHandOverDeliversAutoAckedMessagesOnce -TestHealthyFollowersAlwaysCount -TestIdleStreamsAreHandedOverAtOnce
			-TestManyTailsTogetherAreBounded -TestMessagesLiveAsLongWhenAnotherClockLeads -TestMinZonesWritesSurviveTheirZone
			-TestNamedProducersStoreEveryEntryExactlyOnce -TestNoAckGetsLoseNothingWhileTheLeaderChanges
			-TestNoLeaseOutlivesAFenceWhileTheTimeoutChanges -TestNodeDeletesNothingUntilItKnowsTheCurrentRetention
			-TestNodeThatIsHeardButHearsNobodyIsFenced -TestNothingIsAppendedBehindASeal -TestOneSeedIsOneRun
			-TestPartiallyConnectedLeaderDoesNotKeepYieldingToAFlappingNode -TestProducersExpireOnAllReplicas
			-TestPurgedMessagesStayPurged -TestQuestionsReachOnlyWhoLeads -TestRareCombinationsOfFaultsStayAvailable
			-TestReadFromDiskExceedsItsLimitByOneLargeBatchAtMost -TestReplacementWitnessVotes -TestRequestsAreAnsweredAfterRest
			-TestRequestsThatWaitForAStalledDiskGoToTheNextLeader -TestRestartedFollowerCountsOnlyAfterCatchingUp
			-TestRestartedNodeCatchesUpOverSlowLink -TestRetentionIsSeenAtOnce -TestRetentionRunsOnEveryReplicaOfASlowStream
			-TestSaturationSeedsThatFoundBugs -TestSiteLossListsExactlyTheMissingMessages -TestSlowProgressIsNoStall
			-TestStalledNodeGivesUpQuiescedStreams -TestStandbyKeepsWhatARestoredPrimaryHasLost
			-TestStatusChecksCatchPlantedBugsInBothDirections -TestStatusLeavesTheTraceUnchanged
			-TestStreamThatCommitsNothingIsReportedAsStopped -TestStreamsDoWhatIsPromised -TestStreamsWithAWitnessDoWhatIsPromised
			-TestSurvivorsLoseOnlyWhatTheirReportNames -TestTimeoutChangeInTheWrongOrderIsCaught
			-TestUnusedGroupsDoNotHoldUpANodeThatLeaves -TestUnusedQueuesGoOnceTheClusterAgreesAgain
			-TestWhatCountsAsAcceptedWhenLentReachesItsConsumer -TestWriteConfirmedWithoutAnOffsetMayBeTrimmed
			-TestWriteSentToAStandbyBelongsToTheTermOfItsPromotion -TestWritesResumeWhenLargePacketsAreLost`,
		`./tests/failure/faults ./tests/protocol/clients ./tests/protocol/mqttclients ./tests/protocol/stomp ./internal/drill`,
		`./cmd/trine -TestALinkThatSpeaksGarbageEnds -TestBulkRoutesCheckPermissions -TestClientsComeOverTLS
			-TestEventsListWhatEachProtocolRefuses -TestMemoryDoesNotFollowAClaimedLength -TestNodeRunsTheConfiguredNumberOfEventLoops
			-TestOnlyAConfiguredStreamPortMustBeFree -TestOperatorsManageMQTTSessionsAndRetainedMessages -TestQueueIsConsumedOverTLS
			-TestRocketMQPortsEnforceTLS -TestScripts -TestStrangersAreToldWhatIsWrong -TestStreamListenerFollowsAMQPOverTLS`,
		`./internal/journal -TestACompactedStreamKeepsWhatWasCommitted -TestCoordinatorsStartQuicklyHoweverLongTheyRan
			-TestLargeMessagesGoToDiskInTheSameMemory -TestNoDiskErrorLosesAcknowledgedEntries -TestCleanerAndCatchUpWriteAtThePaceOfTheDisk
			-TestWhatWasAcknowledgedComesBack`,
		`./internal/core/catalog -TestFailoverIsSharedByAllSurvivors -TestPlansEndWithZones -TestRandomCommandsKeepTheRules`,
		`./internal/core/queue -TestReadyMessageCostsOnlyTheBitsOfItsSize`,
		`./internal/core/replica -TestAnyOneOfTwoCopiesAndAWitnessMayDie -TestWhatHeldIsNeverLostOrChanged`,
		`./internal/protocol/kafka -TestACoordinatorThatMissedAnEpochBeginsAnew -TestAShareGroupsMembersShareAPartition
			-TestAnAddressConnectsAsOftenAsItMay -TestClientsLogInAgainByThemselves -TestCommittedOffsetMovesBackToATruncation
			-TestGroupsAreAnsweredAsByKafka -TestOffsetDoesNotApplyToARecreatedTopicIfItsDeletionWasMissed
			-TestOperatorsSeeAndMoveShareGroups -TestShareConsumerContinuesAfterALateAcknowledgment
			-TestShareGroupReadsAddedPartitionFromItsBeginning -TestShareGroupResumesWhereItsPartitionWasTruncated
			-TestShareGroupsAreAnsweredAsByKafka -TestWhatIsWrongWithALoginIsToldAsInKafka -TestWhoUsesTooMuchWaits`,
		`./internal/protocol/kafka/conn ./internal/protocol/kafka/topics`,
		`./internal/protocol/kafka/group -TestAGroupThatCommitsAllYearStaysSmall -TestMembersChangeTheirProtocolWhileTheGroupLives`,
		`./internal/protocol/kafka/txn -TestTransactionsAreWholeWhateverDies`,
		`./internal/protocol/rocketmq -TestStoredOffsetOfAnIdleGroupIsCorrectedAfterATruncation
			-TestWhatWaitsForAStreamThatCannotBeMadeIsBounded -TestWhatWasTakenIsNotKept`,
		`./internal/protocol/rocketmq/proxy -TestALiteMessageThatOnlyAnAbsentMasterHasIsNotSettled
			-TestAMessageThatCannotBeDecodedIsNotSettled -TestAQueueThatCannotBeReadDelaysOnlyItsLiteTopics
			-TestAnotherProducerChecksTheTransactionOfOneThatDied -TestAnswersAreThoseOfRocketMQsProxy
			-TestFullLiteIndexRefusesProducersAndStillServesConsumers -TestIsolatedNodeClosesOnlyClientsThatItCannotServe
			-TestLiteIndexPausesFarAboveItsLimitUntilMessagesAreDeleted -TestMessagesOfAConsumerThatStopsGoToOthers`,
		`./internal/protocol/rabbitmq/clienttest -TestAClientThatReadsNothingIsReadNoMore -TestALargeBatchOfKafkasIsReadWhole
			-TestAccessIsAsInRabbitMQ -TestAnonymousClientsAreGuestWhileThatHasItsFirstPassword -TestBadFramesAreAnsweredAsByRabbitMQ
			-TestDefinitionsOfRabbitMQComeInAndGoOutAgain -TestLoginsThatAreRefusedSaySoToClientsThatUnderstand
			-TestNobodyIsRefusedForWhatAnotherNodeKnows -TestRepliesAreThoseOfRabbitMQ`,
		`./internal/protocol/rabbitmq/management -TestEveryHealthCheckCanFail`,
		`./internal/backup ./internal/lint ./internal/core/shard`,
		`./internal/protocol/rabbitmq/amqp10 ./internal/protocol/rabbitmq/mqtt ./internal/protocol/rabbitmq/stream`,
	}}}},
}

// ciTier and quickTier together must take less than 50 minutes on a new machine with two cores. Both cores are busy
// throughout, so only less CPU time makes them faster.
var ciTier = []part{
	{name: "ci-lint", tier: ci, background: true, steps: []step{{script: `make --no-print-directory lint-go`}}},
	// The simulator has its own clock, so it can take the CPU that the other tests leave while they wait.
	{name: "ci-sim", tier: ci, background: true, steps: []step{
		{rest: []string{`./internal/sim TestSeeds*
			-TestSeedsSettleAfterOverload -TestSeedsCatchUpOnSaturatedLinks -TestSeedsWithAutomaticRepairLoseNothing`}},
		{rest: []string{`./internal/sim`}, small: true},
	}},
	// This compiles the broker of ci-race while other tests wait.
	{name: "ci-compile", tier: ci, background: true,
		steps: []step{{script: `CGO_ENABLED=1 GOGC=400 "${GO:-go}" list -race -export -deps ./cmd/trine >/dev/null`}}},
	{name: "ci-tools", tier: ci, steps: []step{tools, {script: `tests/lint/run`}}},
	{name: "ci-units", tier: ci, steps: []step{{parallel: manyPackages,
		rest:    []string{`./tests/released ./internal/... -./internal/drill`}, // the first one mostly waits
		repeats: []string{`./internal/journal TestRepeatedPowerFailuresNeitherLoseNorReviveLogWrites`},
	}}},
	// The longest packages start first.
	{name: "ci-clusters", tier: ci, steps: []step{{parallel: 3,
		rest:    []string{`./internal/drill ./tests/failure/faults ./tests/operation/... ./tests/protocol/clients ./...`},
		repeats: []string{`./internal/drill TestShortSelectionKeepsItsPromises`},
	}}},
	// These tests have deadlines or expect no node to be declared failed, and need much of the CPU.
	{name: "ci-alone", tier: ci, steps: []step{{owns: []string{
		`./cmd/trine TestUnauthenticatedClientsOnEveryPortStayWithinTheMemoryLimit`,
		`./internal/drill TestSteadyLoadMovesNoLeaderWithTheDefaultTimeout`,
		`./tests/failure/connected TestSampleOfDisturbancesKeepsClientsWorking`,
		`./tests/failure/workloads TestWorkloadsStayWithinLimits TestOrdinaryApplicationsTriggerNoSafeguard`,
		`./tests/operation/manual TestREADMEShowsTheRealOutputOfAKilledNode`,
		`./tests/protocol/sizes TestLargestMessageSurvivesFailoverBackupAndSwitch`,
	}}}},
	{name: "ci-race", tier: ci, steps: []step{{racedBroker: true, owns: []string{`./internal/drill TestShortSoakFindsNoViolation`}}}},
}

// Steps and selections that several parts share.
var (
	// Maven runs only briefly, so its optimizing compiler would waste CPU time.
	tools       = step{script: `MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS-}" tests/install`, reads: clientPrograms}
	moreTools   = step{script: tools.script + ` --long`, reads: clientPrograms}
	buildBinary = step{script: `make build`}
	mosquitto   = step{script: `PATH=$PATH:/usr/sbin command -v mosquitto || DEBIAN_FRONTEND=noninteractive apt-get install -y mosquitto`}
)

const (
	clientPrograms = `tests/install tests/operation/api/requirements.txt tests/protocol/clients/java tests/protocol/clients/node tests/protocol/clients/python
		tests/protocol/clients/rust`
	sequences   = `./tests/sequences/... ./tests/protocol/amqp10conformance ./tests/protocol/mqttconformance `
	upgrade     = `TestNodesAreUpgradedOneByOneUnderLoad`
	rabbitMQ    = `internal/protocol/rabbitmq`
	amqp091     = `internal/protocol/rabbitmq/amqp091 internal/protocol/rabbitmq/model`
	kafka       = `internal/protocol/kafka`
	rocketMQ    = `internal/protocol/rocketmq`
	mqtt        = `internal/protocol/rabbitmq/mqtt`
	procedures  = `internal/core/catalog internal/front/reconcile internal/front/replicas`
	replication = `internal/core/replica internal/core/election internal/core/lease`
)

// peer installs a real broker.
func peer(name, versions string) step {
	return step{script: "bench/peers/" + name + "/" + name + " install " + versions, reads: "bench/peers/" + name}
}

// publicSuites runs the test suites of other projects; see tests/suites/run.
func publicSuites(layout, names string) []step {
	return []step{tools, buildBinary, {script: `GOFLAGS= TRINE=$PWD/bin/trine LAYOUTS=${LAYOUTS:-` + layout + `} tests/suites/run ` + names,
		reads: `tests/suites`}}
}

// simulate repeats tests of the simulator with other variables.
func simulate(env, tests string) []step {
	return []step{{env: env, repeats: []string{`./internal/sim ` + tests}}}
}

// everyRelease runs in every release check, and leaves enough of checkMinutes for the longest rotating part.
var everyRelease = []part{
	{name: "sim-scripts", tier: release, minutes: 6, steps: []step{{
		owns: []string{`./internal/sim TestGroupsThatGoOnWithOneCopyLoseOnlyWhatThatLacks TestWhatALivingNodeTookAsSettledNeverComesAgain
			TestAFillHardlyDelaysWhoAppends TestANodeThatWasAwayFetchesWhatItMissed TestGroupsAreMadeAmidFaults
			TestAFlippedByteIsRepairedFromThePeers TestClientsContinueUnderOtherGrayFailures
			TestClientsOfFiveNodesContinueUnderGrayFailures TestClientsContinueWhenAStalledNodeIsPartiallyConnected
			TestAlternatingDiskInterruptsClientsOnce TestEquallySlowDisksMoveNoLeadership TestRareCombinationsOfFaultsArePredicted
			TestLivenessAndStatusChecksCatchPlantedBugs TestPlantedTieringBugsAreCaught TestPlantedBugsAreCaught
			TestASeedPlaysTheSameBesideOthers TestPlantedStandbyBugsAreCaught TestStandbySeedIsReproducible TestKindChangesUnderLoad
			TestLeaderDiesUnderLoad TestTieringSeedIsReproducible TestFollowerThatABurstHasFilledRecovers
			TestPlantedTrackingBugsAreCaught TestBugsInTransactionsAreCaught TestAnyOfTwoNodesAndAWitnessMayDie TestAnyZoneMayBeLost`},
		repeats: []string{`./internal/sim -*Seeds* -TestTransactionsAreReadWholeOrNotAtAll`},
	}}},
	{name: "sim-safety", tier: release, minutes: 10,
		steps: simulate(`SIM_SEEDS=200`, `TestSeedsLoseNothing TestSeedsLoseNothingOnSlowNodes TestSeedsSurvive*`)},
	{name: "sim-slow", tier: release, minutes: 3, steps: []step{{env: `SIM_SEEDS=30`,
		owns: []string{`./internal/sim TestTransactionsAreReadWholeOrNotAtAll`},
		repeats: []string{`./internal/sim TestSeedsWithAutomaticRepairLoseNothing TestSeedsSettleAfterOverload
			TestSeedsLoseNothingWhenAllWorkIsSplit`},
	}}},

	{name: "sequences-faults", tier: release, minutes: 10,
		steps: []step{{env: `SEQUENCE_SEEDS=1-100`, repeats: []string{sequences + `TestSequencesSurviveFaults`}}}},
	{name: "suites-ha-faults", tier: release, minutes: 20, reads: `docs/operate/HIGH-AVAILABILITY.md docs/operate/NODES.md`,
		steps: []step{moreTools, {owns: []string{`./tests/failure/highavailability -TestFullCPULoad* -TestDoctor* -TestSidecar*
			-TestTwoClusters* -TestOperator* -TestFirewall*`}}}},
	{name: "soak", tier: release, minutes: 11, steps: []step{tools, buildBinary, {script: `bin/trine drill soak --duration 10m`}}}, // with a new seed

	// The excluded tests are slow, and gain nothing from the race detector.
	{name: "race-packages", tier: release, minutes: 7, steps: []step{tools, {race: true, parallel: 3, repeats: []string{`
		./internal/peerwire ./internal/journal ./internal/journal/commit ./internal/journal/datadir ./internal/journal/flusher
		./internal/journal/vfs ./internal/node ./internal/node/fanout ./internal/admin ./internal/admin/health ./internal/backup
		./internal/standby/driver ./internal/launch ./internal/server ./internal/cli/... ./internal/front ./internal/front/socket
		./internal/front/socket/websocket ./internal/front/events ./internal/front/fronttest ./internal/front/statemachine/host
		./internal/service/auditlog ./internal/service/auth ./internal/service/auth/httpauth ./internal/service/auth/oauth
		./internal/service/links ./internal/service/messages ./internal/service/monitor ./internal/service/tier/s3
		./internal/util/background ./internal/util/memory ./internal/protocol/rabbitmq/amqp091 ./internal/protocol/rabbitmq/amqp10
		./internal/protocol/rabbitmq/management ./internal/protocol/rabbitmq/model/... ./internal/protocol/rabbitmq/mqtt
		./internal/protocol/rabbitmq/stomp ./internal/protocol/rabbitmq/stream/... ./internal/protocol/rabbitmq/transfer
		./internal/protocol/kafka ./internal/protocol/kafka/migration ./internal/protocol/kafka/sharegroup
		./internal/protocol/kafka/txn/driver ./internal/protocol/rocketmq/...
		-TestAnyFlippedByteIsFound -TestACompactedStreamKeepsWhatWasCommitted -TestWhatWasAcknowledgedComesBack
		-TestAbortedTransactionsLeaveNothing -TestSeaweedFS -TestRecoveryCanBeInterruptedAtEveryCall
		-TestRecoveryReportsEachFailureOfTheDisk -TestARecoveryIsFinishedWhereverItWasInterrupted
		-TestNoDiskErrorLosesAcknowledgedEntries -TestACompactedStreamKeepsItsPromises -TestADialogIsAnsweredAlikeHoweverItIsCut
		-TestPlantedBugsAreCaught -TestRandomRequestsKeepTheInvariants -TestEveryMessageComesInOrderUntilItIsAcknowledged`}}}},
	// These have clients of every protocol, a standby link, shovels, federation, an HTTP backend and node failures.
	{name: "race-brokers", tier: release, minutes: 4, steps: []step{{racedBroker: true,
		owns: []string{`./tests/failure/copies TestFailoverAndSwitchKeepState`},
		repeats: []string{
			`./tests/migration/federation TestLinksSurviveKilledNodes`,
			`./tests/migration/shovels TestNoMessageIsLostWhenNodesFail`,
			`./tests/protocol/mqttconformance TestTrinePassesTheScenarios`,
			`./tests/security/httpauth TestHTTPBackend`,
		},
	}}},

	{name: "slow", tier: release, minutes: 15, reads: `Makefile README.md deploy docs release`, steps: []step{moreTools,
		{parallel: 3, owns: []string{
			// TestPeopleUseTheConsole and TestPagesWorkForATeam visit the main pages in CI.
			`./tests/operation/console TestAMQP10AndStreamConnectionsAreShown TestBackupsAreDownloadedAndRestored
				TestChartsSurviveARestart TestConsoleSetsUpLeastPrivilegeForEachProtocol TestGroupsTransactionsAndBrokersAreManaged
				TestLinksAreShown TestMessageSearch TestOverviewShowsAPendingRepair TestShovelsAreManaged TestSingleSignOn
				TestTopicsQueuesAndClientsAreManaged TestUserIsBlockedAndUnblocked TestEveryDialogChangesOnlyWhatItStates
				TestEveryPageWorksForEveryUser`,
			`./tests/operation/helm TestChart`,
			`./tests/operation/manual TestTheManualsCommandsWork/docs/operate/DRILLS.md`,
			`./tests/operation/installed TestTwoCommandsInstallFromARepository`,
			`./internal/drill TestGroupsKeepTheirOffsetsWhileNodesAreUpgraded TestABrokerIsDrilledThroughItsProgram`,
			`./tests/failure/faults TestOnlyIdlePartitionsContinueWhenTwoOfThreeKilledNodesReturn
				TestSuggestedElectionEndsTheWaitAndItsLossIsReportedOnce`,
			`./cmd/trine TestTheProgramFitsEachSystem TestNoCommandPrintsControlCharacters`,
			`./internal/journal TestRecoveryCanBeInterruptedAtEveryCall TestAnyFlippedByteIsFound`,
			`./internal/service/tier/s3 TestSeaweedFS`,
			`./tests/failure/churn TestChurnLeavesNothingBehind`,
			`./tests/failure/settings TestChangedSettingsApplyAfterAKill`,
			`./tests/migration/fromrabbitmq ./tests/migration/kafkamigration TestMigrationFromTrine`,
			`./tests/migration/standby TestClientsFollowSwitchesWithoutLoss`,
			`./tests/security/secured TestManualSetsUpLeastPrivilegeForEachProtocol`,
		}},
		{owns: []string{`./internal/drill TestClientsResumeWhileSilentFaultsLast`}}, // it has deadlines, so it runs alone
	}},
	// CI keeps the Go clients, Pika, kcat, and one test of each Java client of RabbitMQ, Kafka and RocketMQ.
	{name: "clients", tier: release, minutes: 4, steps: []step{moreTools, {parallel: 3, owns: []string{
		`./tests/protocol/clients TestAdministratorsSeeTheRestWhileANodeIsDown TestJavaAmqpClientOverTLS
			TestKafkaClientsCopyExactlyOnce TestKafkaClientsFollowThePrimary TestKafkaClientsOfOldReadWhatEachOtherWrote
			TestKafkaClientsReadInGroupsOfTheConsumerProtocol TestKafkaClientsReadInShareGroups
			TestKafkaClientsReadWhatEachOtherWrote/majority TestKafkaClientsWriteToTopicsThatCreateThemselves TestKafkaJavaClient34
			TestKafkasJavaClientLogsIn TestKafkasOwnTools TestNameServersAndBrokersOfRocketMQ TestRocketmqsClientsOfRelease5
			TestRocketmqsJavaClientTakesMessagesOneByOne TestRocketmqsOwnTools TestRocketmqsReleases4And5ReadWhatEachOtherWrote`,
		`./tests/failure/faults TestRocketmqsClientOfRelease5GoesOnInOrderThroughANodesDeath
			TestRocketmqsJavaClientGoesOnThroughAMastersDeath`,
		`./tests/protocol/mqttclients TestOtherClientsWorkThroughThreeNodes TestSparkplugWorksAcrossClustersAndProtocols`,
		`./tests/protocol/rabbitmqclients TestClientsThroughThreeNodes`,
		`./tests/protocol/stomp TestThreeNodes`,
	}}}},

	{name: "suites-stalled", tier: release, minutes: 10, steps: []step{{env: `STALLED=all WORKLOAD_SEEDS=1-12`,
		owns:    []string{`./tests/failure/workloads TestStalledConsumersStayConnected`},
		repeats: []string{`./tests/failure/workloads TestWorkloadsStayWithinLimits`},
	}}},
}

// rotation fills the remaining time of a release check; rotation.go chooses from it.
var rotation = []part{
	{name: "sim-status", tier: release, minutes: 10, subject: `internal/admin/health internal/core/forecast`,
		steps: simulate(`SIM_SEEDS=200`, `TestSeeds*Status*`)},
	{name: "sim-seeds", tier: release, minutes: 8, subject: replication + ` internal/core/catchup`,
		steps: simulate(`SIM_SEEDS=200`, `*Seeds* -TestSeedsLoseNothing* -TestSeedsSurvive* -TestSeeds*Status*
			-TestSeedsWithAutomaticRepairLoseNothing -TestSeedsSettleAfterOverload -TestSeedsKeepTiered* -TestSeedsKeepAStandby*`)},
	{name: "sim-features", tier: release, minutes: 18, subject: `internal/service/tier internal/standby internal/core/stream`,
		steps: simulate(`SIM_SEEDS=1000`, `TestSeedsKeepTiered* TestSeedsKeepAStandby*`)},
	{name: "sim-audit", tier: release, minutes: 18, subject: `internal/core/shard`,
		steps: simulate(`SIM_SHARDS=audit SIM_SEEDS=3`, `*Seeds* TestTransactionsAreReadWholeOrNotAtAll -*WithRareFaults*`)},

	// CI opens the archives of every release. This adds the clusters of the commits between them.
	{name: "suites-archives", tier: release, minutes: 17, subject: `internal/journal internal/core/catalog internal/core/queue`,
		reads: `internal/backup/archive/testdata`,
		steps: []step{{env: `ARCHIVES=all`, repeats: []string{`./tests/released TestStoredDataOfEarlierReleasesOpens`}}}},
	{name: "suites-copies", tier: release, minutes: 6, subject: `internal/backup internal/standby`,
		steps: []step{{owns: []string{`./tests/failure/copies TestAllCopiesKeepState`}}}},
	{name: "suites-connected", tier: release, minutes: 10, subject: `internal/core/lease internal/core/health internal/front/socket`,
		steps: []step{tools, {owns: []string{`./tests/failure/connected TestAllDisturbancesKeepClientsWorking`}}}},
	{name: "suites-settings", tier: release, minutes: 10, subject: `internal/core/catalog internal/core/propagation`,
		steps: []step{{owns: []string{`./tests/failure/settings TestChangedSettingsApplyInAllColumns`}}}},
	{name: "suites-lifecycle-1", tier: release, minutes: 19, subject: procedures,
		steps: []step{tools, {env: `LIFECYCLE_SEEDS=1-25`, repeats: []string{`./tests/failure/lifecycle`}}}},
	{name: "suites-lifecycle-2", tier: release, minutes: 19, subject: procedures,
		steps: []step{tools, {env: `LIFECYCLE_SEEDS=26-50`, repeats: []string{`./tests/failure/lifecycle`}}}},
	{name: "suites-workloads-1", tier: release, minutes: 18, subject: `internal/util/memory`,
		steps: []step{{env: `WORKLOAD_SEEDS=13-106`, repeats: []string{`./tests/failure/workloads TestWorkloadsStayWithinLimits`}}}},
	{name: "suites-workloads-2", tier: release, minutes: 18, subject: `internal/util/memory`,
		steps: []step{{env: `WORKLOAD_SEEDS=107-200`, repeats: []string{`./tests/failure/workloads TestWorkloadsStayWithinLimits`}}}},
	{name: "suites-churn", tier: release, minutes: 10, subject: `internal/front/statemachine internal/journal/cleaner`,
		steps: []step{{env: `CHURN_N=200 CHURN_NODES=3`, repeats: []string{`./tests/failure/churn`}}}},
	{name: "suites-sizes", tier: release, minutes: 4, subject: `internal/peerwire internal/core/record`,
		steps: []step{{env: `SIZES=all`, repeats: []string{`./tests/protocol/sizes`}}}},
	{name: "suites-mqtt", tier: release, minutes: 6, subject: mqtt,
		steps: []step{{owns: []string{`./tests/failure/mqttfaults *AtScale TestWillsOfASilentNodeArriveAfterItsSuspension`}}}},
	{name: "suites-long", tier: release, minutes: 8, subject: `deploy/helm internal/protocol/rabbitmq/amqp10 internal/service/tier`,
		reads: `deploy/helm`, steps: []step{moreTools, {owns: []string{
			`./tests/protocol/rabbitmqclients TestOtherClientsOnOneNode TestProtonClientsThroughThreeNodes TestJavaClientsSurviveNodeFailures`,
			`./tests/failure/tieredstorage TestManyKilledLeadersLeaveOneChainOfObjects`,
			`./tests/operation/helm TestEveryValueHasAnEffect`,
		}}}},
	{name: "suites-ha-load", tier: release, minutes: 12, subject: `internal/core/health internal/node`,
		reads: `docs/operate/HIGH-AVAILABILITY.md`,
		steps: []step{moreTools, {owns: []string{`./tests/failure/highavailability TestFullCPULoad*`}}}},
	{name: "suites-ha-setups", tier: release, minutes: 6, subject: `internal/server/doctor internal/cli/haproxy`,
		reads: `docs/operate/HIGH-AVAILABILITY.md docs/operate/LOAD-BALANCER.md`,
		steps: []step{moreTools, {owns: []string{`./tests/failure/highavailability TestDoctor* TestSidecar*`}}}},
	{name: "suites-ha-subnet", tier: release, minutes: 12, subject: `internal/server/setup release/files`,
		reads: `docs/operate/HIGH-AVAILABILITY.md release`,
		steps: []step{moreTools, {owns: []string{`./tests/failure/highavailability TestTwoClusters* TestOperator* TestFirewall*`}}}},
	{name: "suites-alerts", tier: release, minutes: 8, subject: `internal/admin/health internal/admin/metrics release/files/monitoring`,
		reads: `docs/operate/METRICS.md release/files/monitoring`, steps: []step{tools, {owns: []string{`./tests/operation/alerts`}}}},
	{name: "suites-tiered", tier: release, minutes: 10, subject: `internal/service/tier`, steps: []step{moreTools,
		{env: `TRINE_TEST_TIERED=1`, repeats: []string{`./tests/protocol/clients ./tests/protocol/rabbitmqclients -*OnRabbitMQ`}}}},
	{name: "suites-replicated", tier: release, minutes: 15, subject: amqp091,
		steps: publicSuites("replicated", `amqp091-go amqplib kombu py-amqp aio-pika rabbit-hole go-amqp`)},
	{name: "suites-amqp", tier: release, minutes: 17, subject: amqp091,
		steps: publicSuites("three", `amqp091-go amqplib kombu py-amqp aio-pika js-tutorials rabbit-hole go-amqp stream-go celery`)},
	{name: "suites-rabbitmqadmin", tier: release, minutes: 7, subject: `internal/protocol/rabbitmq/management internal/protocol/rabbitmq/operations
		internal/protocol/rabbitmq/schema`,
		steps: publicSuites("three", `rabbitmqadmin`)},
	// This part fails unless PIKA and TUTORIALS are set.
	{name: "suites-checkouts", tier: release, minutes: 4, subject: amqp091, steps: publicSuites("three", `pika tutorials`)},
	{name: "suites-kafka", tier: release, minutes: 13, subject: kafka,
		steps: publicSuites("three", `franz-go kcat kafka kafka-faults kafka-reassign`)},
	{name: "suites-pipelines", tier: release, minutes: 10, subject: `internal/protocol/kafka/txn`,
		steps: publicSuites("three", `connect spark flink`)},
	{name: "suites-versions", tier: release, minutes: 6, subject: `internal/protocol/kafka/wire internal/protocol/rocketmq/wire`,
		steps: publicSuites("three", `matrix`)},

	{name: "sequences-more-1", tier: release, minutes: 6, subject: `internal/core/queue`,
		steps: []step{{env: `SEQUENCE_SEEDS=101-200`, repeats: []string{sequences + `TestSequencesSurviveFaults`}}}},
	{name: "sequences-more-2", tier: release, minutes: 6, subject: `internal/core/queue`,
		steps: []step{{env: `SEQUENCE_SEEDS=201-300`, repeats: []string{sequences + `TestSequencesSurviveFaults`}}}},
	{name: "sequences-release", tier: release, minutes: 20, subject: `internal/protocol`,
		steps: []step{tools, {owns: []string{sequences + `TestSequencesAgreeWithPreviousRelease`}}}},
	{name: "sequences-rabbitmq", tier: release, minutes: 20, subject: rabbitMQ, steps: []step{
		peer("rabbitmq", "3.10"), peer("rabbitmq", "4.2"), peer("rabbitmq", "4.3"),
		{owns: []string{`./tests/sequences/amqp091 ./tests/sequences/streams ./tests/protocol/amqp10conformance TestSequencesAgreeWithPeer*`}},
	}},
	{name: "sequences-kafka", tier: release, minutes: 5, subject: kafka, steps: []step{
		{script: `KAFKA_VERSION=4.2.0 bench/peers/kafka/kafka install`, reads: `bench/peers/kafka`},
		{env: `KAFKA_VERSION=4.2.0`, owns: []string{`./tests/sequences/kafka TestSequencesAgreeWithPeer*`}},
	}},
	{name: "sequences-rocketmq", tier: release, minutes: 8, subject: rocketMQ,
		steps: []step{peer("rocketmq", "5.3.3"), {owns: []string{`./tests/sequences/rocketmq TestSequencesAgreeWithPeer*`}}}},
	{name: "sequences-mosquitto", tier: release, minutes: 10, subject: mqtt,
		steps: []step{mosquitto, {owns: []string{`./tests/protocol/mqttconformance TestSequencesAgreeWithPeer*`}}}},

	{name: "peers-rabbitmq310", tier: release, minutes: 2, subject: `internal/protocol/rabbitmq/migration`, reads: `docs/rabbitmq/MIGRATION.md`,
		steps: []step{peer("rabbitmq", "3.10"), {owns: []string{`./tests/migration/fromrabbitmq *RabbitMQ310*`}}}},
	{name: "peers-rabbitmq42", tier: release, minutes: 7, reads: `docs/rabbitmq/MIGRATION.md`,
		subject: `internal/protocol/rabbitmq/migration internal/protocol/rabbitmq/federation internal/protocol/rabbitmq/shovel`,
		steps: []step{tools, peer("rabbitmq", "4.2"),
			{env: `RABBITMQ_CONDA_PREFIX=$PEERS/rabbitmq/conda-4.2 PEERS_DIR=$SCRATCH`, owns: []string{`./tests/migration/shovels
				./tests/migration/federation ./tests/migration/fromrabbitmq ./tests/protocol/mqttclients ./internal/util/pcre
				*WithRabbitMQ *FromRabbitMQ`}},
			{script: `cp tests/security/ldap/testdata/rabbitmq.txt "$SCRATCH/before"`},
			{env: `RABBITMQ_CONDA_PREFIX=$PEERS/rabbitmq/conda-4.2`, owns: []string{`./tests/security/ldap TestRecordRabbitMQsOutcomes`}},
			{script: `recording=tests/security/ldap/testdata/rabbitmq.txt
				diff -u "$SCRATCH/before" $recording || { cp "$SCRATCH/before" $recording && false; }`},
		}},
	{name: "peers-rabbitmq43", tier: release, minutes: 8, subject: rabbitMQ, steps: []step{moreTools, peer("rabbitmq", "4.3"),
		{owns: []string{`./tests/protocol/rabbitmqclients ./tests/protocol/stomp ./tests/protocol/mqttclients
			./tests/protocol/amqp10conformance ./tests/security/ldap *OnRabbitMQ TestRabbitMQMa*`}}}},
	{name: "peers-kafka", tier: release, minutes: 5, subject: `internal/protocol/kafka/migration`, reads: `docs/kafka/MIGRATION.md`,
		steps: []step{tools, peer("kafka", ""), {owns: []string{`./tests/migration/kafkamigration *ApacheKafka*`}}}},
	{name: "peers-rocketmq", tier: release, minutes: 10, subject: rocketMQ,
		steps: []step{tools, peer("rocketmq", "5.3.3 4.9.7"), {owns: []string{`./tests/migration/rocketmqmigration`}}}},
	{name: "peers-mosquitto", tier: release, minutes: 1, subject: mqtt,
		steps: []step{mosquitto, {owns: []string{`./tests/protocol/mqttconformance TestMosquittoPassesTheScenarios`}}}},

	{name: "drill-faults", tier: release, minutes: 11, subject: replication + ` internal/drill`,
		steps: []step{tools, buildBinary, {script: `bin/trine drill run --all --runs 2 && bin/trine drill site-loss`}}},

	// The required share of caught mutants applies to the whole sample, so it is not divided by area.
	{name: "mutants-known", tier: release, minutes: 6, subject: `internal/sim`, reads: `internal/sim tests/mutants`,
		steps: []step{{script: `make mutants MUTANTS="-run '^\S+ known: '"`}}},
	{name: "mutants-generated", tier: release, minutes: 20, subject: `tests/mutants`, reads: `cmd internal tests/mutants tests/support`,
		steps: []step{{script: `make mutants MUTANTS="-run '^\S+ \S+\.go '"`}}},

	// Each of these also compiles its packages with the fuzzer's instrumentation.
	{name: "fuzz-rabbitmq", tier: release, minutes: 14, subject: rabbitMQ,
		steps: []step{{fuzz: true, repeats: []string{`./internal/protocol/rabbitmq/... Fuzz*`}}}},
	{name: "fuzz-protocols", tier: release, minutes: 10, subject: kafka + ` ` + rocketMQ,
		steps: []step{{fuzz: true, repeats: []string{`./internal/protocol/... -./internal/protocol/rabbitmq/... Fuzz*`}}}},
	{name: "fuzz-others", tier: release, minutes: 14, subject: `internal/core/record internal/core/wire internal/journal internal/peerwire`,
		steps: []step{{fuzz: true, repeats: []string{`./... -./internal/protocol/... Fuzz*`}}}},

	{name: "packages", tier: release, minutes: 14, subject: `deploy release`,
		reads: `CHANGELOG.md LICENSE NOTICE README.md deploy docs release tests/runner/packages`,
		steps: []step{tools, {script: `GOFLAGS= make dist && tests/runner/packages`}}},
}
