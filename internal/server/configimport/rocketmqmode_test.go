package configimport

import "testing"

func TestRocketMQModesAreConverted(t *testing.T) {
	const (
		master  = "brokerName=east\nbrokerId=0\n"
		slave   = "brokerName=east\nbrokerId=1\nbrokerRole=SLAVE\n"
		dledger = "enableDLegerCommitLog=true\ndLegerGroup=east\n"
		members = "dLegerPeers=a-mq-a.test:40911;b-10.0.0.2:40912;c-[fd00::3]:40913"
	)
	for _, c := range []struct {
		text, neighbor, unresolved string
		want                       []string
	}{
		{master + "brokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH", "", "", []string{`rocketmq.mode = "sync"`, `rocketmq.flush = "sync"`}},
		{master + "brokerRole=ASYNC_MASTER\nflushDiskType=ASYNC_FLUSH", slave, "", []string{`rocketmq.mode = "async"`, `rocketmq.flush = "async"`}},
		{master + "brokerRole=ASYNC_MASTER", "brokerName=west\nbrokerRole=SLAVE", "", []string{"!rocketmq.mode", "!rocketmq.flush", "#   no file in this directory"}},
		{master + "brokerRole=ASYNC_MASTER", slave + "storePathRootDir=/donn\xe9es\n", "", []string{`rocketmq.mode = "async"`}},
		{slave, "", "brokerId brokerRole", []string{"!rocketmq.mode"}},
		{master + "brokerRole=MASTER\nflushDiskType=SYNC", "", "brokerRole flushDiskType", []string{"!rocketmq."}},
		{master + "brokerRole=SYNC_MASTER\ninSyncReplicas=2", "", "inSyncReplicas", nil},
		{dledger + members + "\ndLegerSelfId=b\nbrokerRole=SLAVE\nbrokerId=1\nflushDiskType=ASYNC_FLUSH", "", "",
			[]string{`rocketmq.mode = "dledger"`, "!rocketmq.flush", "node = 2", `listen = "10.0.0.2:40912"`,
				`peers = ["1=mq-a.test:40911", "2=10.0.0.2:40912", "3=[fd00::3]:40913"]`}},
		{dledger + members + "\ndLegerSelfId=a\nbrokerIP1=192.0.2.1", "", "", []string{"node = 1", `listen = "0.0.0.0:40911"`}},
		{dledger + members + "\ndLegerSelfId=d", "", "dLegerSelfId", []string{"!node"}},
		{dledger + members, "", "dLegerPeers", []string{"!node"}},
		{dledger + members + ";a-10.0.0.4:1\ndLegerSelfId=a", "", "dLegerPeers", []string{"!node"}},
		{dledger + members + ";d-10.0.0.4:1;e-10.0.0.5:1\ndLegerSelfId=a", "", "dLegerPeers", []string{"node = 1"}},
	} {
		r, err := importFiles(t, Options{}, rocketFile, c.text, "other.properties", c.neighbor)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c.text, r, c.unresolved, c.want...)
	}
}

func TestRocketMQClusterNameIsConverted(t *testing.T) {
	for text, want := range map[string]string{
		"brokerClusterName=shop":    `rocketmq.settings."brokerClusterName" = "shop"`,
		"brokerClusterName=my shop": `!rocketmq.settings."brokerClusterName"`,
	} {
		r, err := importFiles(t, Options{}, "broker.conf", text)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, text, r, "", want)
	}
}
