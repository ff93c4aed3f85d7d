package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"cordwood/cluster/broker/internal/nodeclock"
	"cordwood/cluster/controller"
	"cordwood/cluster/membership"
	"cordwood/cluster/replica"
	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/certs"
	"cordwood/transport/rpc"
)

const (
	inspectLogInterval = 2 * time.Second // between progress messages
	requestTimeout     = 30 * time.Second
	maxFetchBytes      = 55 << 20 // Kafka's fetch.max.bytes of a broker
)

// open starts the components needed for registration, in dependency order. An error names the configuration key, the address or path,
// and the remedy. The caller must call close, even after an error.
func (b *Broker) open(ctx context.Context) error {
	if err := b.openDir(ctx); err != nil {
		return err
	}
	if err := b.openTrust(); err != nil {
		return err
	}
	if err := b.nameWaiter().awaitBindNames(ctx, b.cfg); err != nil {
		return err
	}
	if err := b.openGossip(); err != nil {
		return err
	}
	b.prober = b.newProber()
	if err := b.openController(); err != nil {
		return err
	}
	b.exits = b.newExitDetector()
	b.pool = rpc.NewPool(rpc.PoolOptions{
		Options: b.rpcOptions("node"),
		Address: b.address, ClusterID: func() string { return b.controller.Image().ClusterID() },
	})
	b.up = &upstream{
		node: b.cfg.Node.ID, controller: controllerAdapter{b.controller}, metadata: b.controller, pool: b.pool, forwardSlots: newForwardSlots(),
	}
	b.session = newSession(b.up, b.cfg.Cluster.HeartbeatInterval.Std(), b.registration, b.log.With("component", "session"))
	b.session.diskLatency = b.reportedDiskLatency
	b.session.addStall, b.session.handleStall = b.addStall, b.handleStall
	b.session.unreachable, b.session.slowPeers = b.prober.unreachable, b.prober.slowPeers
	b.session.clockSkewed = b.clock.Wrong
	b.producerIDs = newProducerIDs(b.up, b.session.epoch.Load)
	if err := b.openReplicas(); err != nil {
		return err
	}
	b.expiry = &expiryWatcher{
		session: b.session, timeout: b.cfg.Cluster.SessionTimeout.Std(), voters: b.controller,
		notify: b.replicas.SetSessionExpired, log: b.session.log,
	}
	if err := b.openGroups(); err != nil {
		return err
	}
	b.openTransactions()
	b.openUnread()
	b.openShares()
	if err := b.openAudit(); err != nil {
		return err
	}
	b.registry.MustRegister(newHealthMetrics(b), newWriteMetrics(b), mirrorMetrics{b}, shareMetrics{b}, clusterInfo{b})
	b.registry.MustRegister(nodeclock.NewMetrics(b.clock))
	b.registry.MustRegister(limitMetrics{b}, tierMetrics{b}, placementMetrics{b}, nodeStateMetrics{b}, b.ledger)
	b.meter = b.newMeter()
	b.declared = b.newDeclaredTopics()
	b.handlers = b.newHandlers()
	b.registry.MustRegister(clientMetrics{b.handlers.Clients})
	if err := b.openServer(b.handlers); err != nil {
		return err
	}
	if err := b.openSchemaRegistry(); err != nil {
		return err
	}
	var err error
	if b.console, err = b.newConsole(); err != nil {
		return err
	}
	if err := b.openHTTP(); err != nil {
		return err
	}
	if err := b.members.Start(ctx); err != nil {
		return gossipError(b.cfg.Gossip, err)
	}
	foreign, listen := (*controller.ForeignError)(nil), (*net.OpError)(nil)
	switch err := b.controller.Start(ctx); {
	case errors.As(err, &foreign):
		return b.clusterError(err)
	case errors.Is(err, controller.ErrRejoin):
		if renewErr := b.renewDirectory(err); renewErr != nil {
			return renewErr
		}
		return err
	case errors.Is(err, controller.ErrRetired):
		return b.retire()
	case errors.Is(err, controller.ErrUnwanted):
		return explain(err, "node.data_dir %s: %v", b.cfg.Node.DataDir, err)
	case errors.As(err, &listen) && listen.Op == "listen":
		return bindError("raft.bind", b.cfg.Raft.Bind, err)
	case err != nil:
		return err
	}
	return nil
}

// newHandlers wires the Kafka handlers to their dependencies.
func (b *Broker) newHandlers() *api.Handlers {
	handlers := api.New(api.Deps{
		Node: api.Node{
			ID: b.cfg.Node.ID, Rack: b.cfg.Node.Rack, Version: b.opt.Version, InterBrokerListener: b.cfg.InterBrokerListener,
			BrokerConfigs: b.staticConfigs, TopicDefaults: topicDefaults(b.cfg, b.defaults),
			Logger: b.opt.LogLevel, MaxRequestBytes: b.cfg.Limits.RequestMaxBytes.Int64(),
			MaxFetchBytes: maxFetchBytes, InternalRule: metadata.CommitRule(b.cfg.Topics.InternalCommitRule),
			InternalPartitions: int(b.cfg.Topics.InternalPartitions),
			Logins:             b.authPolicies(), Access: b.accessPolicy(), Settings: b.staticSettings, Debug: b.debug,
			GroupDefaults: groupDefaults(b.cfg), Dead: b.dead, DelayFetches: b.setDelay(), Facts: b.facts, Drain: b.setDrained,
			ShareDeliveries: b.shareDeliveries,
			DrainCautiously: b.drainCautiously,
			LocalTime:       b.localWall, TopicPending: b.declared.pending,
			Samples: b.meter.Answer, InitialTopicConfigs: initialTopicConfigs(b.cfg.Topics), MaxPartitions: b.cfg.Limits.PartitionsMax,
		},
		Metadata: &metadataView{
			Controller: b.controller, up: b.up, view: &b.view, unreached: &b.unreachedIndex, stallTimeout: b.cfg.Storage.StallTimeout.Std(),
		},
		Replicas: b.replicas, Controller: b.up.controller,
		ProducerIDs: b.producerIDs, Peers: peers{b.up}, Groups: b.groups, History: b.history.Of,
		Transactions: b.transactions, TxnPeers: newTxnPeers(b.up), Operations: b.controller,
		SkipShareRecord: b.shares.Skip,
		Login:           b.checker(), Shares: b.shares, DamageAdmin: b.scrubber, SupplyBatches: b.replicas.SupplyBatches,
		TxnLogs: b.newTxnLogs(), ImportLogs: b.replicas, SteadyLatency: b.replicas.SteadyLatency, TierAdmin: newTierAdmin(b),
		Removed: b.history.LastRemoved, IsolatedFor: b.isolatedFor, SessionExpired: b.expiry.expired,
		HoldsLeaderLease: b.holdsLeaderLease, Serves: b.serves, Exits: b.exits, CatchUpMetadata: b.catchUpMetadata,
		MetadataStale: b.metadataStale, CatchUpStates: b.replicas.CatchUpStates, FetchRejected: b.skips.AddFetch, Unread: b.unreadFacts,
		Ledger: b.ledger, IsNewProducer: b.replicas.IsNewProducer,
	}, api.Options{Logger: b.log.With("component", "api"), Wall: b.wall,
		FetchSessions: b.cfg.Limits.FetchSessionsMax, NoFetchSessions: b.cfg.Limits.FetchSessionsMax == 0,
		WaitingBytes: b.cfg.Limits.InflightBytes.Int64() / 8, PackingBytes: b.cfg.Limits.InflightBytes.Int64() / 8})
	if b.audit != nil {
		handlers.Audit = b.audit.Note
	}
	return handlers
}

// openDir locks the data directory, records this process in it and checks every log without changing any.
func (b *Broker) openDir(ctx context.Context) error {
	b.fs, b.localWall = vfs.OS{}, time.Now
	if b.cfg.DevMode {
		if err := b.injectFaults(); err != nil {
			return fmt.Errorf("dev_mode: %w", err)
		}
	}
	if err := b.fs.MkdirAll(b.cfg.Node.DataDir); err != nil {
		return dirError(b.fs, b.cfg.Node.DataDir, err)
	}
	if err := b.checkNotRetired(); err != nil {
		return err
	}
	b.openClock()
	limit := descriptorLimit()
	b.files = shareDescriptors(limit, b.cfg.Limits.ConnectionsMax)
	if most := b.cfg.Limits.ConnectionsMax; b.files.connections < most {
		level := slog.LevelInfo
		if b.files.connections < most/2 {
			level = slog.LevelWarn
		}
		b.log.Log(ctx, level, "few file descriptors: accepting fewer connections than limits.connections_max; "+
			"raise the limit of open files (ulimit -n)", "limit", limit, "connections", b.files.connections)
	}
	b.workers = workersHere(b.cfg)
	walMetrics := newWALMetrics(b.cfg.Node.DataDir)
	dir, err := logstore.OpenDir(b.fs, b.cfg.Node.DataDir, logstore.DirOptions{
		SyncWorkers: b.workers.sync, KeyMapBytes: b.workers.compactionMemory / int64(b.workers.compaction),
		ActiveFiles: b.files.active, OpenFiles: b.files.sealed,
		NodeID: b.cfg.Node.ID, BootID: b.bootID(), Reserve: b.cfg.Storage.ReserveFile.Int64(), DiskStop: b.cfg.Storage.DiskStop.Int64(),
		RetentionInterval: b.cfg.Storage.RetentionCheckInterval.Std(), Logger: b.log.With("component", "log"),
		OnOffline: b.directoryOffline, OnDamage: b.damaged, OnProducers: b.countProducers,
		OnWrite: func(took time.Duration) { b.observeDisk(metadata.DiskWrite, took) },
		OnSync:  func(took time.Duration) { b.fsync.Observe(took.Seconds()); b.observeDisk(metadata.DiskSync, took) },
		Clock:   b.clock, RecordEnds: true, PostponeRolls: true, MountID: b.mountID(),
		WAL: logstore.WALOptions{Bytes: b.cfg.Storage.WALBytes.Int64(), OnGroup: walMetrics.observeGroup},
	})
	if err != nil {
		return dirError(b.fs, b.cfg.Node.DataDir, err)
	}
	b.dir = dir
	walMetrics.stats = dir.WALStats
	b.registry.MustRegister(walMetrics)
	b.lostHistory() // now, so that a disk that hangs later does not block health checks
	if err := b.inspect(ctx); err != nil {
		return err
	}
	switch n, err := restrictPermissions(b.inspection.Logs); {
	case err != nil:
		b.log.Info("other users of this machine may be able to read the data: give the directory to the user of this process",
			"dir", b.cfg.Node.DataDir, "err", err)
	case n > 0:
		b.log.Info("other users of this machine can no longer read the data", "dir", b.cfg.Node.DataDir, "changed", n)
	}
	return nil
}

// restrictPermissions removes group and other permissions from the logs. It touches nothing else, since the data directory may be a
// shared one such as /tmp.
func restrictPermissions(logs []*logstore.Found) (changed int, err error) {
	for _, l := range logs {
		n, e := vfs.Private(l.Path())
		changed += n
		if err == nil { // later errors have the same cause
			err = e
		}
	}
	return changed, err
}

// inspect checks every log of the directory without changing any.
func (b *Broker) inspect(ctx context.Context) (err error) {
	began := time.Now()
	logged := began
	b.inspection, err = b.dir.Inspect(ctx, b.workers.recovery, func(done, total int) {
		if now := time.Now(); now.Sub(logged) > inspectLogInterval {
			logged = now
			b.log.Info("checking logs", "done", done, "total", total)
		}
	})
	if err != nil {
		return dirError(b.fs, b.cfg.Node.DataDir, err)
	}
	b.log.Info(logmsg.DataOpened, "dir", b.cfg.Node.DataDir, "logs", len(b.inspection.Logs), "clean", b.inspection.Clean,
		"took", time.Since(began).Round(time.Millisecond))
	for _, name := range b.inspection.Unknown {
		b.log.Warn("ignoring a directory that looks like a partition's but has no partition.metadata of Cordwood", "dir", name)
	}
	return nil
}

// injectFaults installs a faulty file system and wall clock, controlled by files next to the data directory.
func (b *Broker) injectFaults() (err error) {
	rules, clock := vfs.RulesFile(b.cfg.Node.DataDir), vfs.ClockFile(b.cfg.Node.DataDir)
	b.fault, err = vfs.Dev(b.cfg.Node.DataDir, func(err error) { b.log.Warn("ignoring invalid fault rules", "file", rules, "err", err) })
	if err != nil {
		return err
	}
	b.fs = b.fault
	invalid := func(err error) { b.log.Warn("ignoring an invalid clock file", "file", clock, "err", err) }
	b.localWall = vfs.NewClock(vfs.OS{}, clock, invalid).Now
	b.localWall() // reads the file; a concurrent first call would see the machine's clock, and then a jump
	b.log.Warn("dev_mode is on: faults can be injected into this node's disk and clock", "rules", rules, "clock", clock)
	return nil
}

// directoryOffline is called once, when the log directory has failed. The broker requests to be fenced and stops.
func (b *Broker) directoryOffline(err error) {
	if s := b.session; s != nil {
		s.offline.Store(true)
		s.wake()
	}
	b.die(fmt.Errorf("the data directory is offline: %w", err))
}

// damaged notifies the replica manager of corruption detected at runtime.
func (b *Broker) damaged(l *logstore.Log, reason string) {
	if r := b.replicas; r != nil {
		r.OnDamage(l, reason)
	}
}

// bootID returns the id of the machine's last boot. Without one ("") every unclean stop counts as a power loss.
func (b *Broker) bootID() string {
	id, err := readFile(b.cfg.Node.BootIDFile, 4096)
	if err != nil {
		b.log.Warn("cannot read the boot id: every unclean stop will count as a power loss", "file", b.cfg.Node.BootIDFile, "err", err)
		return ""
	}
	return string(bytes.TrimSpace(id))
}

// mountID identifies the mount of the data directory. Without an id (0) a failed file system looks like a crash of the process.
func (b *Broker) mountID() uint64 {
	id, err := vfs.LookupMountID(b.cfg.Node.DataDir)
	if err == nil {
		return id
	}
	level := slog.LevelWarn
	if errors.Is(err, errors.ErrUnsupported) { // no setting can change that
		level = slog.LevelInfo
	}
	b.log.Log(context.Background(), level, "cannot detect a remount of the data directory: if its file system fails, reboot before you start "+
		"this node, or lost records go unreported", "dir", b.cfg.Node.DataDir, "err", err)
	return 0
}

// readFile reads at most limit bytes. It does not rely on the file size, which is 0 in /proc.
func readFile(name string, limit int64) ([]byte, error) {
	f, err := vfs.OS{}.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, limit))
}

func (b *Broker) openGossip() error {
	keys, err := b.gossipKeys()
	if err != nil {
		return err
	}
	// With gossip.secret_file all nodes encrypt gossip at once. A key made from cluster.secret_file follows the steps of cluster.tls.mode.
	mode := certs.Mode(b.cfg.Cluster.TLS.Mode)
	if b.cfg.Gossip.SecretFile != "" {
		mode = certs.Require
	}
	b.members, err = membership.New(membership.Options{
		NodeID: b.cfg.Node.ID, DirectoryID: b.dir.Session().DirectoryID, ClusterID: b.dir.ClusterID(), ClusterName: b.cfg.Cluster.Name,
		Bind: b.cfg.Gossip.Bind, Advertise: b.cfg.Gossip.Advertise, RaftAddress: b.cfg.Raft.Advertise, Join: b.cfg.Cluster.Join,
		Keys: keys, TakePlain: mode != certs.Require, SendPlain: mode == certs.Accept,
		Registerer: b.registry, Logger: b.log.With("component", "gossip"),
	})
	return err
}

func (b *Broker) openController() error {
	c := b.cfg
	var beforeWrite func()
	if b.fault != nil {
		beforeWrite = b.fault.AwaitThaw
	}
	var err error
	b.controller, err = controller.New(controller.Options{
		NodeID: c.Node.ID, DirectoryID: b.dir.Session().DirectoryID, ClusterID: b.dir.ClusterID(), ClusterName: c.Cluster.Name,
		DataDir: c.Node.DataDir, GossipAddress: c.Gossip.Advertise, Join: c.Cluster.Join, Roles: b.roles(),
		RaftBind: c.Raft.Bind, RaftAdvertise: c.Raft.Advertise, TLS: b.nodes, Secret: b.secret, Dial: b.peerDialer.Dial,
		SecretNeeded:     c.Access.Mode == string(api.AccessEnforce) && b.secret.Known(),
		HeartbeatTimeout: c.Raft.HeartbeatTimeout.Std(), ElectionTimeout: c.Raft.ElectionTimeout.Std(),
		SnapshotThreshold: c.Raft.SnapshotThreshold, SnapshotInterval: c.Raft.SnapshotInterval.Std(),
		Voters: c.Raft.Voters, VoterReplaceAfter: c.Raft.VoterReplaceAfter.Std(),
		SessionTimeout: c.Cluster.SessionTimeout.Std(), InterBrokerListener: c.InterBrokerListener, Peers: b.peers,
		Reachable: b.prober.reachable, FailoverTimeout: c.Replication.LagTimeMax.Std(),
		BrokerHeartbeatInterval: c.Cluster.HeartbeatInterval.Std(),
		MayJoin:                 func(clusterID string) bool { return b.members.Admits(clusterID) },
		Unclean:                 b.allowsUncleanElection,
		InternalRule:            metadata.CommitRule(b.cfg.Topics.InternalCommitRule),
		Publish:                 b.published, OnFatal: b.controllerFailed, FreeReserve: b.dir.FreeReserve, DiskUsage: b.diskUsage,
		Headroom: b.cfg.Storage.ReserveFile.Int64() / 8, BeforeWrite: beforeWrite,
		LocalWall: b.localWall, Wall: b.wall,
		Directory: b.dir, OnDoubt: func(reason string) { b.startupBlocker.Store(&reason) },
		Registerer: b.registry, Logger: b.log.With("component", "controller"),
	})
	return err
}

func (b *Broker) openReplicas() error {
	c := b.cfg.Replication
	opt := replica.Options{
		NodeID: b.cfg.Node.ID, Dir: b.dir, Controller: b.up, Dial: b.dialer(), Config: b.logConfig,
		LagMax: c.LagTimeMax.Std(), FetchWaitMax: c.FetchWaitMax.Std(), FetchMaxBytes: b.fetchMaxBytes(),
		Logger: b.log.With("component", "replica"), Registerer: b.registry, Delay: b.delay(), Sure: b.holdsLeaderLease,
		OnLeadership: b.onLeadership, CleanInterval: b.cfg.Storage.CompactionInterval.Std(), CleanRate: b.cfg.Storage.CompactionRate.Int64(),
		FollowerReads: c.FollowerReads(), IsolatedWrites: c.IsolatedWrites, OnCommit: b.delays.observeCommit,
		Workers: b.workers.recovery, SyncWorkers: b.workers.sync, AppendWorkers: b.workers.append, CleanWorkers: b.workers.compaction,
		Fetchers: b.workers.fetchers, FetchBatches: b.fetchBatches, Yield: b.yield, DeltaWaits: b.deltas.waiting,
		OnUnsafeElection: b.reportUnsafeElection,
	}
	err := b.openTier(&opt)
	if err != nil {
		return err
	}
	b.replicas, err = replica.NewManager(opt)
	if err != nil {
		return err
	}
	return b.openScrubber()
}

// dialer opens connections for fetching. Each belongs to its fetcher, not to the pool.
func (b *Broker) dialer() func(context.Context, int32) (replica.Conn, error) {
	return func(ctx context.Context, node int32) (replica.Conn, error) {
		conn, err := b.dialNode(ctx, node, "fetcher", replica.BufferedBytes(b.fetchMaxBytes()))
		if err != nil {
			return nil, err
		}
		return replica.RPC(conn), nil
	}
}

func (b *Broker) fetchMaxBytes() int32 {
	return int32(min(b.cfg.Replication.FetchMaxBytes.Int64(), maxFetchBytes))
}

// dialNode opens a connection to a node's inter-broker listener. role is the first part of the client id. See rpc.Options for
// maxUnreleased.
func (b *Broker) dialNode(ctx context.Context, node int32, role string, maxUnreleased int64) (*rpc.Conn, error) {
	addr, err := b.address(node)
	if err != nil {
		return nil, err
	}
	opt := b.rpcOptions(role)
	opt.MaxUnreleased = maxUnreleased
	return rpc.DialNode(ctx, addr, b.controller.Image().ClusterID(), node, opt)
}

func (b *Broker) rpcOptions(role string) rpc.Options {
	clientID := fmt.Sprintf("%s-%d", role, b.cfg.Node.ID)
	return rpc.Options{ClientID: clientID, Secret: b.secret, TLS: b.nodes, Timeout: requestTimeout, Dial: b.dialPeer}
}

func (b *Broker) openServer(handlers *api.Handlers) error {
	listeners, err := b.listeners()
	if err != nil {
		return err
	}
	c := b.cfg.Limits
	b.server, err = transport.NewServer(transport.Options{
		Listeners: listeners, Table: handlers, Handler: handlers, Hold: true, Secret: b.secret, Nodes: b.nodes,
		Arrive: handlers.Arrive, QuestionMax: handlers.QuestionMax, Ledger: handlers.ConnLedger(),
		RequestMaxBytes: c.RequestMaxBytes.Int64(), InflightBytes: c.InflightBytes.Int64(),
		ConnectionsMax: b.files.connections, IdleMax: c.ConnectionsMaxIdle.Std(), ReplicaLagMax: b.cfg.Replication.LagTimeMax.Std(),
		Registerer: b.registry, Logger: b.log.With("component", "transport"), TurnedAway: handlers.TurnedAway,
	})
	if err != nil {
		return err
	}
	if err := b.server.Listen(context.Background()); err != nil {
		b.server = nil
		var bind *transport.BindError
		if errors.As(err, &bind) {
			return bindError("listeners."+bind.Listener+".bind", bind.Address, err)
		}
		return err
	}
	for name, l := range b.cfg.Listeners {
		b.log.Info("listening", "listener", name, "bind", l.Bind, "advertise", l.Advertise)
	}
	if !b.secret.Known() && b.nodes.Plain() {
		b.log.Info("any host that reaches this listener can act as a node: set cluster.tls or cluster.secret_file unless the network is trusted",
			"listener", b.cfg.InterBrokerListener)
	}
	return nil
}
