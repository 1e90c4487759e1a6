package zoocfg

import "strings"

// harmlessKeys returns the keys that this server ignores, because it is at least as strict and as
// durable without them. A key's system property is listed too, if it has another name.
func harmlessKeys() (rows []key) {
	for _, group := range []string{
		// Requests, connections, watches and replies have their own limits here, which are always on.
		// The Administrator's Guide spells the first property with a trailing dot.
		`globalOutstandingLimit globalOutstandingLimit. largeRequestMaxBytes largeRequestThreshold
		multiRead.maxOps multiRead.maxResponseBytes jute.maxbuffer.extrasize clientPortListenBacklog
		requestThrottleLimit request_throttle_max_requests requestThrottleStallTime request_throttle_stall_time
		requestThrottleDropStale request_throttle_drop_stale requestStaleLatencyCheck request_stale_latency_check
		requestStaleConnectionCheck request_stale_connection_check request_throttler.shutdownTimeout
		throttledOpWaitTime throttled_op_wait_time connectionMaxTokens connection_throttle_tokens
		connectionTokenFillTime connection_throttle_fill_time connectionTokenFillCount connection_throttle_fill_count
		connectionFreezeTime connection_throttle_freeze_time connectionDropIncrease connection_throttle_drop_increase
		connectionDropDecrease connection_throttle_drop_decrease connectionDecreaseRatio connection_throttle_decrease_ratio
		connection_throttle_weight_enabled connection_throttle_global_session_weight
		connection_throttle_local_session_weight connection_throttle_renew_session_weight
		outstandingHandshake.limit netty.server.outstandingHandshake.limit netty.server.earlyDropSecureConnectionHandshakes
		advancedFlowControlEnabled netty.advancedFlowControl.enabled nio.sessionlessCnxnTimeout`,

		// These keys tune the JVM, and Apache ZooKeeper's threads, caches and diagnostics.
		`maxResponseCacheSize maxGetChildrenResponseCacheSize intBufferStartingSizeBytes
		watchManagerName watchManaggerName watcherCleanThreadsNum watcherCleanThreshold watcherCleanIntervalInSeconds
		maxInProcessingDeadWatchers bitHashCacheSize nio.numSelectorThreads nio.numWorkerThreads nio.directBufferBytes
		nio.shutdownTimeout commitProcessor.numWorkerThreads commitProcessor.maxReadBatchSize
		commitProcessor.maxCommitBatchSize commitProcessor.shutdownTimeout tcpKeepAlive clientTcpKeepAlive
		traceFile maxRequestPathStats PathStats.sampleRate pathStats.enabled pathStats.sampleRate pathStats.delay pathStats.initialDelay
		pathStats.maxDepth pathStats.slotCapacity pathStats.slotDuration pathStats.topPathMax
		messageTracker.BufferSize messageTracker.Enabled jmx.log4j.disable jmx.log4j.mbean
		jvm.pause.monitor jvm.pause.info-threshold.ms jvm.pause.warn-threshold.ms jvm.pause.sleep.time.ms
		metricsProvider.numWorkerThreads metricsProvider.maxQueueSize metricsProvider.workerShutdownTimeoutMs
		metricsProvider.httpVersion admin.httpVersion`,

		// Every write is synced before it is acknowledged, all files have checksums, and a missing snapshot
		// stops the start. The two newest snapshots are kept.
		`forceSync syncEnabled observer.syncEnabled flushDelay maxWriteQueuePollTime maxBatchSize commitLogCount
		txnLogSizeLimitInKb autopurge.snapRetainCount autopurge.purgeInterval digest.enabled snapshot.trust.empty
		snapshot.compression.method snapshotSizeFactor forceSnapshotSync serializeLastProcessedZxid.enabled
		closeSessionTxn.enabled emulate353TTLNodes`,

		// These keys tune Zab and its election. Raft always needs a majority, and all sessions are global.
		`fastleader.minNotificationInterval fastleader.maxNotificationInterval maxTimeToWaitForEpoch leader.maxTimeToWaitForEpoch
		connectToLearnerMasterLimit leaderConnectDelayDuringRetryMs leaderServes cnxTimeout quorumCnxnTimeoutMs
		electionPortBindRetry oraclePath learner.closeSocketAsync leader.closeSocketAsync learner.asyncSending leader.asyncSending
		follower.nodelay leader.nodelay follower.skipLearnerRequestToNextProcessor
		forward_learner_requests_to_commit_processor_disabled lastProcessedZxidConsistencyCheck
		maxConcurrentSnapSyncs leader.maxConcurrentSnapSyncs maxConcurrentDiffSyncs leader.maxConcurrentDiffSyncs
		leader.snapPingIntervalInSeconds leader.ackLoggingFrequency
		observerMasterPort observerMaster.sizeLimit observer.reconnectDelayMs observer.election.DelayMs
		localSessionsEnabled localSessionsUpgradingEnabled
		multiAddress.enabled multiAddress.reachabilityCheckEnabled multiAddress.reachabilityCheckTimeoutMs`,

		// These keys can only grant more than this server does, or move a check that it always makes.
		`skipReconfigACLCheck skipACLCheckForReconfig enableEagerACLCheck letAnySaslUserDoX
		IPAuthenticationProvider.usexforwardedfor admin.portUnification admin.snapshot.enabled admin.restore.enabled
		admin.rateLimiterIntervalInMS kerberos.removeHostFromPrincipal kerberos.removeRealmFromPrincipal
		ssl.allowReverseDnsLookup ssl.quorum.allowReverseDnsLookup`,

		// These keys are details of a feature whose main key is refused.
		`audit.impl.class jaasLoginRenew kinit security.auth_to_local requireKerberosConfig kerberos.canonicalizeHostNames
		kerberos.minReLoginTimeMs kerberos.shutdownTimeoutMs quorum.cnxn.threads.size quorum.auth.kerberos.servicePrincipal
		quorum.auth.learner.saslLoginContext quorum.auth.learner.loginContext
		quorum.auth.server.saslLoginContext quorum.auth.server.loginContext
		metricsProvider.ssl.keyStore.location metricsProvider.ssl.keyStore.password metricsProvider.ssl.keyStore.type
		metricsProvider.ssl.trustStore.location metricsProvider.ssl.trustStore.password metricsProvider.ssl.trustStore.type
		metricsProvider.ssl.need.client.auth metricsProvider.ssl.want.client.auth
		metricsProvider.ssl.ciphersuites metricsProvider.ssl.enabledProtocols
		ssl.server.trustStore.password ssl.server.trustStore.passwordPath ssl.server.trustStore.type
		ssl.quorum.server.trustStore.password ssl.quorum.server.trustStore.passwordPath ssl.quorum.server.trustStore.type
		ssl.quorum.client.keyStore.password ssl.quorum.client.keyStore.passwordPath ssl.quorum.client.keyStore.type`,

		// PEM files are read without a password, and again when they change. Members use TLS 1.3, need a
		// certificate, and compare names on both ends, unless ssl.quorum.hostnameVerification is off.
		`ssl.keyStore.password ssl.keyStore.passwordPath ssl.trustStore.password ssl.trustStore.passwordPath
		ssl.quorum.keyStore.password ssl.quorum.keyStore.passwordPath ssl.quorum.trustStore.password ssl.quorum.trustStore.passwordPath
		client.certReload sslQuorumReloadCertFiles ssl.sslProvider ssl.quorum.sslProvider ssl.x509.debug
		ssl.handshakeDetectionTimeoutMillis ssl.quorum.handshakeDetectionTimeoutMillis
		ssl.quorum.protocol ssl.quorum.enabledProtocols ssl.quorum.clientAuth ssl.quorum.clientHostnameVerification`,

		// These keys apply to a client's side of a connection.
		`ssl.hostnameVerification ssl.client.keyStore.location ssl.client.keyStore.password
		ssl.client.keyStore.passwordPath ssl.client.keyStore.type clientCnxnSocket client.secure`,
	} {
		for name := range strings.FieldsSeq(group) {
			rows = append(rows, key{name: name})
		}
	}
	return rows
}

// mistakenKeys lists the keys that look like restrictions, but that Apache ZooKeeper ignores too.
var mistakenKeys = []key{
	{name: "authProvider", set: func(*Config, string) error {
		return adjustedValue("has no effect, as in Apache ZooKeeper: a provider takes a number, as in authProvider.1")
	}},
	{name: "requireClientAuthScheme", set: setNothing}, // see warnAboutUnusable
}
