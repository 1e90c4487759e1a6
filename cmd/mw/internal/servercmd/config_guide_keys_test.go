package servercmd

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

// These tables have a row for every key of the Administrator's Guide of Apache ZooKeeper 3.9.7 and 3.10.
const (
	// An enforced key changes the server's configuration. TestKeysForOtherLayouts has the remaining rows.
	enforcedKeys = `clientPort=2182 secureClientPort=2282 dataDir=other dataLogDir=logs tickTime=1000 preAllocSize=65536 snapCount=1000 snapSizeLimitInKb=1000
		maxCnxns=5 maxClientCnxns=5 clientPortAddress=127.0.0.2 secureClientPortAddress=127.0.0.2 minSessionTimeout=100 maxSessionTimeout=100000
		fsync.warningthresholdms=5 extendedTypesEnabled=true enforceQuota=true initLimit=7 syncLimit=7 server.3=127.0.0.1:7:8 reconfigEnabled=true
		4lw.commands.whitelist=ruok quorumListenOnAllIPs=true readonlymode.enabled=true jute.maxbuffer=2048 skipACL=yes
		znode.container.checkIntervalMs=5 znode.container.maxPerMinute=5 znode.container.maxNeverUsedIntervalMs=5
		DigestAuthenticationProvider.enabled=false DigestAuthenticationProvider.digestAlg=SHA3-256
		DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4= X509AuthenticationProvider.superUser=CN=ann superUser=ann
		superUser.1=ann sessionRequireClientSASLAuth=true allowSaslFailedClients=true enforce.auth.enabled=false enforce.auth.schemes=x509
		sslQuorum=false portUnification=true client.portUnification=true ssl.keyStore.location=other.pem ssl.trustStore.location=other.pem
		ssl.quorum.keyStore.location=other.pem ssl.quorum.trustStore.location=other.pem ssl.protocol=TLSv1.3 ssl.enabledProtocols=TLSv1.3
		ssl.ciphersuites=TLS_AES_128_GCM_SHA256 ssl.clientAuth=want ssl.quorum.hostnameVerification=false admin.enableServer=false
		admin.serverAddress=127.0.0.2 admin.serverPort=8081 admin.idleTimeout=5 admin.commandURL=/zk
		metricsProvider.className=org.apache.zookeeper.metrics.impl.DefaultMetricsProvider metricsProvider.httpHost=127.0.0.2
		metricsProvider.httpPort=7001 metricsProvider.exportJvmInfo=false dynamicConfigFile=members.cfg
		java.net.preferIPv4Stack=true`

	refusedKeys = `audit.enable=true ensembleAuthName=production serverCnxnFactory=com.example.Factory fips-mode=true authProvider.1=com.example.Provider
		electionAlg=1 group.1=1:2 weight.1=0 weight.2=2 ssl.authProvider=custom ssl.context.supplier.class=com.example.Context
		ssl.clientHostnameVerification=true ssl.crl=true ssl.ocsp=true ssl.keyStore.type=JKS ssl.trustStore.type=PKCS12
		ssl.server.trustStore.location=other.pem ssl.quorum.context.supplier.class=com.example.Context ssl.quorum.crl=true ssl.quorum.ocsp=true
		ssl.quorum.ciphersuites=TLS_AES_256_GCM_SHA384 ssl.quorum.keyStore.type=JKS ssl.quorum.trustStore.type=BCFKS
		ssl.quorum.server.trustStore.location=other.pem ssl.quorum.client.keyStore.location=other.pem quorum.auth.enableSasl=true
		quorum.auth.learnerRequireSasl=true quorum.auth.serverRequireSasl=true admin.forceHttps=true admin.needClientAuth=true
		metricsProvider.httpsPort=7443`

	// A harmless key changes nothing, whatever its value.
	harmlessKeys = `admin.portUnification admin.rateLimiterIntervalInMS admin.restore.enabled admin.snapshot.enabled advancedFlowControlEnabled audit.impl.class
		autopurge.purgeInterval autopurge.snapRetainCount bitHashCacheSize client.certReload clientPortListenBacklog clientTcpKeepAlive cnxTimeout
		commitLogCount commitProcessor.maxCommitBatchSize commitProcessor.maxReadBatchSize commitProcessor.numWorkerThreads
		connection_throttle_decrease_ratio connection_throttle_drop_decrease connection_throttle_drop_increase connection_throttle_fill_count
		connection_throttle_fill_time connection_throttle_freeze_time connection_throttle_global_session_weight
		connection_throttle_local_session_weight connection_throttle_renew_session_weight connection_throttle_tokens
		connection_throttle_weight_enabled connectionDecreaseRatio connectionDropDecrease connectionDropIncrease connectionFreezeTime
		connectionMaxTokens connectionTokenFillCount connectionTokenFillTime connectToLearnerMasterLimit digest.enabled electionPortBindRetry
		emulate353TTLNodes enableEagerACLCheck fastleader.maxNotificationInterval fastleader.minNotificationInterval flushDelay
		follower.skipLearnerRequestToNextProcessor forceSync forward_learner_requests_to_commit_processor_disabled globalOutstandingLimit
		IPAuthenticationProvider.usexforwardedfor jute.maxbuffer.extrasize kerberos.canonicalizeHostNames kerberos.removeHostFromPrincipal
		kerberos.removeRealmFromPrincipal kerberos.shutdownTimeoutMs largeRequestMaxBytes largeRequestThreshold leader.closeSocketAsync
		leader.maxConcurrentDiffSyncs leader.maxConcurrentSnapSyncs leader.maxTimeToWaitForEpoch leaderServes learner.asyncSending
		learner.closeSocketAsync localSessionsEnabled localSessionsUpgradingEnabled maxBatchSize maxConcurrentDiffSyncs maxConcurrentSnapSyncs
		maxGetChildrenResponseCacheSize maxInProcessingDeadWatchers maxResponseCacheSize maxTimeToWaitForEpoch maxWriteQueuePollTime
		messageTracker.BufferSize messageTracker.Enabled metricsProvider.maxQueueSize metricsProvider.numWorkerThreads
		metricsProvider.workerShutdownTimeoutMs multiAddress.enabled multiAddress.reachabilityCheckEnabled multiAddress.reachabilityCheckTimeoutMs
		multiRead.maxOps multiRead.maxResponseBytes netty.advancedFlowControl.enabled netty.server.earlyDropSecureConnectionHandshakes
		netty.server.outstandingHandshake.limit nio.numSelectorThreads nio.numWorkerThreads observer.election.DelayMs observer.reconnectDelayMs
		observer.syncEnabled observerMasterPort outstandingHandshake.limit quorum.auth.kerberos.servicePrincipal
		quorum.auth.learner.saslLoginContext quorum.auth.server.saslLoginContext quorum.cnxn.threads.size quorumCnxnTimeoutMs
		request_stale_connection_check request_stale_latency_check request_throttle_drop_stale request_throttle_max_requests
		request_throttle_stall_time request_throttler.shutdownTimeout requestStaleConnectionCheck requestStaleLatencyCheck requestThrottleDropStale
		requestThrottleLimit requestThrottleStallTime serializeLastProcessedZxid.enabled snapshot.compression.method snapshot.trust.empty
		ssl.allowReverseDnsLookup ssl.client.keyStore.location ssl.client.keyStore.password ssl.client.keyStore.passwordPath
		ssl.client.keyStore.type ssl.handshakeDetectionTimeoutMillis ssl.hostnameVerification ssl.keyStore.password ssl.keyStore.passwordPath
		ssl.quorum.allowReverseDnsLookup ssl.quorum.client.keyStore.password ssl.quorum.client.keyStore.passwordPath ssl.quorum.client.keyStore.type
		ssl.quorum.clientAuth ssl.quorum.clientHostnameVerification ssl.quorum.enabledProtocols ssl.quorum.handshakeDetectionTimeoutMillis
		ssl.quorum.keyStore.password ssl.quorum.keyStore.passwordPath ssl.quorum.protocol ssl.quorum.server.trustStore.password
		ssl.quorum.server.trustStore.passwordPath ssl.quorum.server.trustStore.type ssl.quorum.trustStore.password
		ssl.quorum.trustStore.passwordPath ssl.server.trustStore.password ssl.server.trustStore.passwordPath ssl.server.trustStore.type
		ssl.sslProvider ssl.trustStore.password ssl.trustStore.passwordPath sslQuorumReloadCertFiles syncEnabled tcpKeepAlive throttled_op_wait_time
		throttledOpWaitTime txnLogSizeLimitInKb watcherCleanIntervalInSeconds watcherCleanThreadsNum watcherCleanThreshold watchManagerName`
)

// everyFeature is a correct zoo.cfg that uses each feature which a key can restrict.
const everyFeature = `dataDir=data
clientPort=2181
clientPortAddress=127.0.0.1
secureClientPort=2281
ssl.keyStore.location=server.pem
ssl.trustStore.location=ca.pem
server.1=127.0.0.1:1:2
server.2=127.0.0.1:3:4
server.3=127.0.0.1:5:6
sslQuorum=true
ssl.quorum.keyStore.location=server.pem
ssl.quorum.trustStore.location=ca.pem
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
java.security.auth.login.config=jaas.conf
enforce.auth.enabled=true
enforce.auth.schemes=sasl,x509
admin.enableServer=true
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
`

// loadZooCfg returns the configuration and the warnings of a server whose zoo.cfg has the given text.
func loadZooCfg(t *testing.T, text string, args ...string) (cfg zkserver.Config, warnings string, err error) {
	t.Helper()
	if err := os.WriteFile("zoo.cfg", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	runAsServer(t, append([]string{"--config", "zoo.cfg"}, args...), func(c *cli.Context) {
		s := new(settings)
		cfg, err = s.load(c)
		cfg.File, cfg.Dir = "", cmp.Or(s.DataLogDir, s.DataDir)
		for _, w := range s.Warnings {
			if !strings.Contains(w.Text, "already set") {
				warnings += w.String()
			}
		}
	})
	return cfg, warnings, err
}

func TestEveryKeyOfTheGuideIsEnforcedHarmlessOrRefused(t *testing.T) {
	inConfigDir(t, "members.cfg", "server.3=127.0.0.1:7:8")
	base, _, err := loadZooCfg(t, everyFeature, "--id=1")
	if err != nil {
		t.Fatal(err)
	}
	outcome := func(line string) string {
		cfg, warnings, err := loadZooCfg(t, everyFeature+line, "--id=1")
		name, _, _ := strings.Cut(line, "=")
		switch {
		case err != nil && strings.Contains(err.Error(), strings.TrimRight(name, "12")):
			return "refused"
		case err != nil || warnings != "":
			return fmt.Sprint(err, warnings)
		case reflect.DeepEqual(cfg, base):
			return "harmless"
		}
		return "enforced"
	}
	harmless := ""
	for name := range strings.FieldsSeq(harmlessKeys) {
		harmless += fmt.Sprintf("%[1]s=true %[1]s=false %[1]s=7 ", name)
	}
	for want, lines := range map[string]string{"enforced": enforcedKeys, "refused": refusedKeys, "harmless": harmless} {
		for line := range strings.FieldsSeq(lines) {
			if got := outcome(line); got != want {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	}
}

// These keys of the guide have no effect on a member with data, so each row has its own zoo.cfg.
func TestKeysForOtherLayouts(t *testing.T) {
	inConfigDir(t, "java.env", "")
	const single = "dataDir=data\nclientPort=2181\nclientPortAddress=127.0.0.1\nserver.1=127.0.0.1:1:2\n"
	if cfg, _, err := loadZooCfg(t, single+"standaloneEnabled=false", "--id=1"); err != nil || len(cfg.Ensemble.Members) != 1 {
		t.Errorf("standaloneEnabled=false: got the members %v, %v", cfg.Ensemble.Members, err)
	}
	for _, key := range []string{"datadir.autocreate", "db.autocreate"} {
		loadZooCfg(t, single+key+"=false")
		if _, err := configure(t, "--config", "zoo.cfg"); !strings.Contains(fmt.Sprint(err), key) {
			t.Errorf("%s=false without data: got %v", key, err)
		}
	}
	// Apache ZooKeeper ignores these two lines, so they are mistakes.
	for _, line := range []string{"peerType=observer", "authProvider=com.example.Provider"} {
		name, _, _ := strings.Cut(line, "=")
		if _, warnings, err := loadZooCfg(t, everyFeature+line, "--id=1"); err != nil || !strings.Contains(warnings, name) {
			t.Errorf("%s: got the warnings %q, %v", line, warnings, err)
		}
	}
}

func TestRefusedKeysAreRefusedAsJVMFlags(t *testing.T) {
	inConfigDir(t, "java.env", "")
	fileOnly := []string{"electionAlg", "group.", "weight.", "Store.type"} // A type is ignored if zoo.cfg names the store.
	for line := range strings.FieldsSeq(refusedKeys) {
		if slices.ContainsFunc(fileOnly, func(part string) bool { return strings.Contains(line, part) }) {
			continue
		}
		t.Setenv("JVMFLAGS", "-Dzookeeper."+line)
		if _, _, err := loadZooCfg(t, everyFeature, "--id=1"); !strings.Contains(fmt.Sprint(err), "zookeeper."+line+" cannot be enforced") {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

func TestRestrictionOfAnUnusedFeatureIsAccepted(t *testing.T) {
	inConfigDir(t, "java.env", "")
	text := `dataDir=data
		clientPort=2181
		admin.enableServer=false
		admin.forceHttps=true
		ssl.crl=true
		ssl.clientHostnameVerification=true
		ssl.quorum.ocsp=true
		quorum.auth.enableSasl=true
		metricsProvider.httpsPort=7443
		fips-mode=true
		weight.1=0`
	if _, warnings, err := loadZooCfg(t, text); err != nil || warnings != "" {
		t.Errorf("got the warnings %q, %v", warnings, err)
	}
	for _, args := range [][]string{
		{"--admin=127.0.0.1:0"}, {"--metrics=127.0.0.1:0"}, {"--tls-listen=127.0.0.1:0", "--tls-cert=a.pem", "--tls-ca=ca.pem"},
	} {
		if _, _, err := loadZooCfg(t, text, args...); !strings.Contains(fmt.Sprint(err), "cannot be enforced") {
			t.Errorf("%s: got %v", args, err)
		}
	}
}

func TestCipherSuitesLimitTheVersions(t *testing.T) {
	inConfigDir(t, "java.env", "")
	const old = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for suites, want := range map[string]string{
		old:                             "TLS 1.2 to TLS 1.2",
		old + ",TLS_AES_256_GCM_SHA384": "TLS 1.2 to TLS 1.2",
		old + ",TLS_AES_128_GCM_SHA256": "TLS 1.2 to TLS 1.3",
		"TLS_AES_128_GCM_SHA256":        "TLS 1.3 to TLS 1.3",
		old + ",TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384":       "TLS 1.2 to TLS 1.2",
		"TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384":              "unknown or insecure",
		old + "\nssl.enabledProtocols=TLSv1.2,TLSv1.1,TLSv1": "TLS 1.2 to TLS 1.2",
		"TLS_AES_256_GCM_SHA384":                             "no enabled protocol",
		old + "\nssl.protocol=TLSv1.3":                       "no enabled protocol",
	} {
		cfg, _, err := loadZooCfg(t, everyFeature+"ssl.ciphersuites="+suites, "--id=1")
		got := fmt.Sprint(tls.VersionName(cfg.TLS.MinVersion), " to ", tls.VersionName(cfg.TLS.MaxVersion))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", suites, got, want)
		}
	}
}
