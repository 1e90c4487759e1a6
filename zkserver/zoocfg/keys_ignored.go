package zoocfg

// These explanations of the server's behavior are shared by several ignored keys.
const (
	noEnsemble     = "the ensemble uses Raft, which has no equivalent setting"
	noTimeout      = "connections to other members time out after five seconds and are retried"
	noSASL         = "members authenticate each other with certificates: see sslQuorum"
	noLimit        = "a lagging member receives one snapshot at a time, at 64 MiB/s"
	peerTLS        = "members use TLS 1.3"
	noNetty        = "there is no Netty here: connections are served by goroutines"
	noThreads      = "there are no thread pools here: goroutines are scheduled on all processors"
	noThrottle     = "connections are limited by maxCnxns and maxClientCnxns, and are not throttled"
	noQueue        = "the server stops reading at 1,000 requests in flight per connection, or at 256 MiB in total"
	noWatchManager = "watches are stored in one table that needs no background cleanup"
	noCache        = "replies are not cached, because encoding them is just as fast"
	noKerberos     = "Kerberos is not supported: SASL clients must use DIGEST-MD5"
	wholeName      = "Kerberos is not supported, and a sasl ACL entry must have the whole name of a DIGEST-MD5 user"
	noPassword     = "PEM files are read without a password: protect them with file permissions"
	noClass        = "Java classes cannot be run here"
	noObserver     = "observers replicate in the same way as other members"
	noTracker      = "messages between members are not recorded"
	alwaysPurge    = "snapshots and log files are removed as soon as they are obsolete"
)

// The variables "off" and "on" list the spellings of false and true, for use in key.equivalent.
var (
	off = []string{"", "false", "no", "0", "-1"}
	on  = []string{"true", "yes"}
)

// ignoredKeys lists the keys that have no effect in this server.
var ignoredKeys = []key{
	{name: "globalOutstandingLimit", instead: noQueue},
	// The Administrator's Guide spells this property with a trailing dot.
	{name: "globalOutstandingLimit.", instead: noQueue},
	{name: "commitLogCount", instead: "the log is kept back to the second newest snapshot, and a member that lags further receives a snapshot"},
	{name: "txnLogSizeLimitInKb", instead: "log files have a fixed size, see preAllocSize", equivalent: off},
	{name: "maxResponseCacheSize", instead: noCache, equivalent: off},
	{name: "maxGetChildrenResponseCacheSize", instead: noCache, equivalent: off},
	{name: "autopurge.snapRetainCount", instead: "the two newest snapshots are kept", equivalent: []string{"0", "1", "2", "3"}},
	{name: "autopurge.purgeInterval", instead: alwaysPurge, anyPositive: true},
	{name: "syncEnabled", aliases: []string{"observer.syncEnabled"}, instead: noObserver, equivalent: on},
	{name: "emulate353TTLNodes", instead: "the import converts TTL znodes from the format of ZooKeeper 3.5.3", equivalent: off},
	{name: "watchManagerName", aliases: []string{"watchManaggerName"}, instead: noWatchManager},
	{name: "watcherCleanThreadsNum", instead: noWatchManager},
	{name: "watcherCleanThreshold", instead: noWatchManager},
	{name: "watcherCleanIntervalInSeconds", instead: noWatchManager},
	{name: "maxInProcessingDeadWatchers", instead: noWatchManager},
	{name: "bitHashCacheSize", instead: noWatchManager},
	{name: "fastleader.minNotificationInterval", instead: noEnsemble},
	{name: "fastleader.maxNotificationInterval", instead: noEnsemble},
	{name: "connectionMaxTokens", aliases: []string{"connection_throttle_tokens"}, instead: noThrottle, equivalent: off},
	{name: "connectionTokenFillTime", aliases: []string{"connection_throttle_fill_time"}, instead: noThrottle},
	{name: "connectionTokenFillCount", aliases: []string{"connection_throttle_fill_count"}, instead: noThrottle},
	{name: "connectionFreezeTime", aliases: []string{"connection_throttle_freeze_time"}, instead: noThrottle, equivalent: off},
	{name: "connectionDropIncrease", aliases: []string{"connection_throttle_drop_increase"}, instead: noThrottle},
	{name: "connectionDropDecrease", aliases: []string{"connection_throttle_drop_decrease"}, instead: noThrottle},
	{name: "connectionDecreaseRatio", aliases: []string{"connection_throttle_decrease_ratio"}, instead: noThrottle},
	{name: "connection_throttle_weight_enabled", instead: noThrottle, equivalent: off},
	{name: "connection_throttle_global_session_weight", instead: noThrottle},
	{name: "connection_throttle_local_session_weight", instead: noThrottle},
	{name: "connection_throttle_renew_session_weight", instead: noThrottle},
	{name: "clientPortListenBacklog", instead: "the backlog is set by the system (net.core.somaxconn)", equivalent: []string{"-1"}},
	{name: "serverCnxnFactory", instead: "one implementation serves all connections, with and without TLS", equivalent: []string{
		"org.apache.zookeeper.server.NIOServerCnxnFactory", "org.apache.zookeeper.server.NettyServerCnxnFactory"}},
	{name: "flushDelay", instead: "writes that arrive while the disk is busy share the next fsync, without an added delay", equivalent: off},
	{name: "maxWriteQueuePollTime", instead: "writes that arrive while the disk is busy share the next fsync, without an added delay", equivalent: off},
	{name: "maxBatchSize", instead: "the writes that share an fsync are limited by size, to 4 MiB"},
	{name: "requestThrottleLimit", aliases: []string{"request_throttle_max_requests"}, instead: noQueue, equivalent: off},
	{name: "requestThrottleStallTime", aliases: []string{"request_throttle_stall_time"}, instead: noQueue},
	{name: "requestThrottleDropStale", aliases: []string{"request_throttle_drop_stale"}, instead: noQueue},
	{name: "requestStaleLatencyCheck", aliases: []string{"request_stale_latency_check"}, instead: noQueue, equivalent: off},
	{name: "requestStaleConnectionCheck", aliases: []string{"request_stale_connection_check"}, instead: noQueue},
	{name: "request_throttler.shutdownTimeout", instead: "the server stops immediately, and unacknowledged requests may be lost"},
	{name: "throttledOpWaitTime", aliases: []string{"throttled_op_wait_time"}, instead: noQueue, equivalent: off},
	{name: "largeRequestMaxBytes", instead: noQueue},
	{name: "largeRequestThreshold", instead: noQueue, equivalent: off},
	{name: "advancedFlowControlEnabled", aliases: []string{"netty.advancedFlowControl.enabled"}, instead: noNetty, equivalent: off},
	{name: "outstandingHandshake.limit", aliases: []string{"netty.server.outstandingHandshake.limit"}, instead: "TLS handshakes are limited by maxCnxns, and time out after five seconds", equivalent: off},
	{name: "netty.server.earlyDropSecureConnectionHandshakes", instead: noNetty, equivalent: off},
	{name: "ssl.sslProvider", instead: "TLS is implemented by Go's standard library", equivalent: []string{"JDK"}},
	{name: "follower.skipLearnerRequestToNextProcessor", instead: noObserver, equivalent: off},
	{name: "enableEagerACLCheck", instead: "ACLs are checked when a write is applied", equivalent: off},
	{name: "digest.enabled", instead: "the log and snapshots have checksums, and the server does not start if they are corrupt"},
	{name: "snapshot.trust.empty", instead: "the server does not start if the log's snapshot is missing", equivalent: off},
	{name: "snapshot.compression.method", instead: "snapshots are not compressed", equivalent: []string{""}},
	{name: "audit.enable", instead: "there is no audit log", equivalent: off},
	{name: "audit.impl.class", instead: noClass},
	{name: "learner.closeSocketAsync", aliases: []string{"leader.closeSocketAsync"}, instead: noEnsemble, equivalent: off},
	{name: "follower.nodelay", aliases: []string{"leader.nodelay"}, instead: noEnsemble, equivalent: on},
	{name: "learner.asyncSending", aliases: []string{"leader.asyncSending"}, instead: noEnsemble, equivalent: off},
	{name: "forward_learner_requests_to_commit_processor_disabled", instead: noEnsemble, equivalent: off},
	{name: "serializeLastProcessedZxid.enabled", instead: "snapshots always record their zxid", equivalent: on},

	{name: "maxTimeToWaitForEpoch", aliases: []string{"leader.maxTimeToWaitForEpoch"}, instead: noEnsemble},
	{name: "connectToLearnerMasterLimit", instead: noEnsemble},
	{name: "leaderServes", instead: "the leader serves clients, too", equivalent: on},
	{name: "cnxTimeout", instead: noTimeout},
	{name: "quorumCnxnTimeoutMs", instead: noTimeout},
	{name: "skipReconfigACLCheck", aliases: []string{"skipACLCheckForReconfig"}, instead: "ACLs are always checked", equivalent: off},
	{name: "tcpKeepAlive", instead: "it is always on", equivalent: []string{"true", "false"}},
	{name: "clientTcpKeepAlive", instead: "it is always on", equivalent: on},
	{name: "electionPortBindRetry", instead: "the server keeps retrying while its own address does not resolve, and fails if the address is in use"},
	{name: "observer.reconnectDelayMs", instead: noObserver},
	{name: "observer.election.DelayMs", instead: noObserver},
	{name: "observerMasterPort", instead: noObserver},
	{name: "localSessionsEnabled", instead: "all sessions are global", equivalent: off},
	{name: "localSessionsUpgradingEnabled", instead: "all sessions are global", equivalent: off},
	{name: "lastProcessedZxidConsistencyCheck", instead: noEnsemble},
	{name: "leader.maxConcurrentSnapSyncs", aliases: []string{"maxConcurrentSnapSyncs"}, instead: noLimit},
	{name: "leader.maxConcurrentDiffSyncs", aliases: []string{"maxConcurrentDiffSyncs"}, instead: noLimit},
	{name: "leader.snapPingIntervalInSeconds", instead: noEnsemble},
	{name: "leader.ackLoggingFrequency", instead: noEnsemble},
	{name: "messageTracker.BufferSize", instead: noTracker},
	{name: "messageTracker.Enabled", instead: noTracker, equivalent: off},
	{name: "multiAddress.enabled", instead: "only the first of several addresses is used", equivalent: off},
	{name: "multiAddress.reachabilityCheckTimeoutMs", instead: "only the first of several addresses is used"},
	{name: "multiAddress.reachabilityCheckEnabled", instead: "only the first of several addresses is used"},

	{name: "authProvider", instead: "a provider takes a number: authProvider.1=…"},
	{name: "ssl.authProvider", instead: "the provider's checks do not run, so every certificate from a trusted CA is admitted, with its subject as an x509 identity", equivalent: []string{"x509"}},
	{name: "ensembleAuthName", instead: "clients that authenticate with the ensemble scheme receive AuthFailed, even with the right name"},
	{name: "jaasLoginRenew", instead: noKerberos},
	{name: "requireClientAuthScheme", instead: "Apache ZooKeeper also ignores it: to require SASL, set sessionRequireClientSASLAuth=true"},
	{name: "letAnySaslUserDoX", instead: "a sasl ACL entry matches only the user that it names, and the user super, so other users receive NoAuth"},
	{name: "kerberos.removeHostFromPrincipal", instead: wholeName, equivalent: off},
	{name: "kerberos.removeRealmFromPrincipal", instead: wholeName, equivalent: off},
	{name: "kerberos.canonicalizeHostNames", instead: noKerberos, equivalent: off},
	{name: "DigestAuthenticationProvider.enabled", instead: "passwords still grant access through digest ACL entries and superDigest: remove those to disable passwords", equivalent: on},
	{name: "ssl.keyStore.password", instead: noPassword, equivalent: []string{""}},
	{name: "ssl.keyStore.passwordPath", instead: noPassword, equivalent: []string{""}},
	{name: "ssl.trustStore.password", instead: noPassword, equivalent: []string{""}},
	{name: "ssl.trustStore.passwordPath", instead: noPassword, equivalent: []string{""}},
	{name: "ssl.context.supplier.class", rejected: true, equivalent: []string{""}, instead: noClass + ": set ssl.keyStore.location and ssl.trustStore.location to PEM files"},
	{name: "ssl.hostnameVerification", instead: "the server does not verify clients' host names", equivalent: []string{"true", "false"}},
	{name: "ssl.hostnameVerification.clientHostnameVerification", aliases: []string{"ssl.clientHostnameVerification"}, instead: "a certificate from a trusted CA is admitted from any address, whatever host it names", equivalent: off},
	{name: "ssl.crl", rejected: true, equivalent: off, instead: "revocation lists are not checked: remove the line, and remove a revoked client's CA from ssl.trustStore.location"},
	{name: "ssl.ocsp", rejected: true, equivalent: off, instead: "OCSP is not supported: remove the line, and remove a revoked client's CA from ssl.trustStore.location"},
	{name: "ssl.handshakeDetectionTimeoutMillis", instead: "a connection has five seconds for its handshake"},
	{name: "ssl.x509.debug", instead: "see --log-level debug"},
	{name: "sslQuorumReloadCertFiles", instead: "files are read again when they change", equivalent: on},
	{name: "client.certReload", instead: "files are read again when they change", equivalent: on},
	{name: "fips-mode", instead: "use Go's setting GODEBUG=fips140=on instead", equivalent: off},
	{name: "quorum.auth.enableSasl", rejected: true, equivalent: off, instead: "SASL is only for clients: " + noSASL + " or remove the line"},
	{name: "quorum.auth.learnerRequireSasl", rejected: true, equivalent: off, instead: "SASL is only for clients: " + noSASL + " or remove the line"},
	{name: "quorum.auth.serverRequireSasl", rejected: true, equivalent: off, instead: "SASL is only for clients: " + noSASL + " or remove the line"},
	{name: "quorum.auth.kerberos.servicePrincipal", instead: noSASL},
	{name: "quorum.auth.learner.saslLoginContext", aliases: []string{"quorum.auth.learner.loginContext"}, instead: noSASL},
	{name: "quorum.auth.server.saslLoginContext", aliases: []string{"quorum.auth.server.loginContext"}, instead: noSASL},
	{name: "quorum.cnxn.threads.size", instead: noSASL},

	{name: "forceSync", instead: "every write is synced before it is acknowledged", equivalent: on},
	{name: "jute.maxbuffer.extrasize", instead: "the log accepts any request that jute.maxbuffer allows"},

	{name: "nio.numSelectorThreads", instead: noThreads},
	{name: "nio.numWorkerThreads", instead: noThreads},
	{name: "nio.directBufferBytes", instead: noThreads},
	{name: "nio.shutdownTimeout", instead: noThreads},
	{name: "nio.sessionlessCnxnTimeout", instead: "a connection has five seconds to begin a session"},
	{name: "commitProcessor.numWorkerThreads", instead: noThreads},
	{name: "commitProcessor.maxReadBatchSize", instead: noThreads},
	{name: "commitProcessor.maxCommitBatchSize", instead: noThreads},
	{name: "commitProcessor.shutdownTimeout", instead: noThreads},
	{name: "maxRequestPathStats", aliases: []string{"PathStats.sampleRate", "pathStats.enabled"}, instead: "requests are not counted by path"},
	{name: "intBufferStartingSizeBytes", instead: "buffers grow as needed"},
	{name: "closeSessionTxn.enabled", instead: "closing a session is always a single transaction", equivalent: on},
	{name: "jvm.pause.monitor", aliases: []string{"jvm.pause.info-threshold.ms", "jvm.pause.warn-threshold.ms", "jvm.pause.sleep.time.ms"}, instead: "there is no JVM", equivalent: off},

	{name: "admin.portUnification", instead: "the AdminServer does not detect TLS on a plain HTTP port", equivalent: off},
	{name: "admin.forceHttps", rejected: true, equivalent: off, instead: "this key cannot enable HTTPS for the AdminServer: remove the line and use a TLS proxy, or set admin.enableServer=false"},
	{name: "admin.needClientAuth", rejected: true, equivalent: off, instead: "this key cannot enable HTTPS for the AdminServer: remove the line and use a TLS proxy, or set admin.enableServer=false"},
	{name: "admin.snapshot.enabled", instead: `use "mw server backup" instead of the AdminServer's snapshot command`, equivalent: off},
	{name: "admin.restore.enabled", instead: `use "mw server restore" instead of the AdminServer's restore command`, equivalent: off},
	{name: "admin.rateLimiterIntervalInMS", instead: "the AdminServer has no snapshot and restore commands"},
	{name: "IPAuthenticationProvider.usexforwardedfor", instead: "the AdminServer does not authenticate clients by address", equivalent: off},
	{name: "metricsProvider.httpsPort", instead: "metrics are served unencrypted and without client certificates, see metricsProvider.httpPort"},
	{name: "metricsProvider.numWorkerThreads", instead: noThreads},
	{name: "metricsProvider.maxQueueSize", instead: noThreads},
	{name: "metricsProvider.workerShutdownTimeoutMs", instead: noThreads},
}

// ignoredQuorumKeys returns the ignored ssl.quorum.* keys, which mirror the ssl.* keys.
func ignoredQuorumKeys() (rows []key) {
	for name, k := range map[string]key{
		"keyStore.password":               {instead: noPassword, equivalent: []string{""}},
		"keyStore.passwordPath":           {instead: noPassword, equivalent: []string{""}},
		"trustStore.password":             {instead: noPassword, equivalent: []string{""}},
		"trustStore.passwordPath":         {instead: noPassword, equivalent: []string{""}},
		"protocol":                        {instead: peerTLS, equivalent: []string{"TLSv1.3"}},
		"enabledProtocols":                {instead: peerTLS, equivalent: []string{"TLSv1.3", "TLSv1.2,TLSv1.3", "TLSv1.3,TLSv1.2"}},
		"ciphersuites":                    {instead: peerTLS + ", all of whose cipher suites are allowed"},
		"context.supplier.class":          {instead: noClass + ": set ssl.quorum.keyStore.location and ssl.quorum.trustStore.location to PEM files", rejected: true, equivalent: []string{""}},
		"clientHostnameVerification":      {instead: "names are compared on both ends, see ssl.quorum.hostnameVerification", equivalent: on},
		"crl":                             {instead: "revocation lists are not checked: remove the line, and remove a revoked member's CA from ssl.quorum.trustStore.location", rejected: true, equivalent: off},
		"ocsp":                            {instead: "OCSP is not supported: remove the line, and remove a revoked member's CA from ssl.quorum.trustStore.location", rejected: true, equivalent: off},
		"clientAuth":                      {instead: "each member needs a certificate", equivalent: []string{"need"}},
		"handshakeDetectionTimeoutMillis": {instead: "a connection has five seconds for its handshake"},
	} {
		k.name = "ssl.quorum." + name
		rows = append(rows, k)
	}
	return rows
}
