// Package transport owns the connections of a node: framing, admission control, response order, and sendfile.
//
// The path of a request: Server accepts the connection (server.go), conn reads a frame (frame.go) within the limits below (admission.go,
// budget.go), Table says whether the API is served and how to decode it (lookup.go), and Handler returns the response (response.go).
// Responses are sent in request order (conn.go, send.go). Nodes first authenticate with the cluster secret (peer_auth.go).
//
// It must not know topics, replicas or metadata: handlers live in transport/api. A peer must never make it allocate more than
// it has sent, nor wait without a deadline.
//
// # Limits
//
// A request acquires these from top to bottom. P is GOMAXPROCS, and no semaphore has fewer than one slot. "Large" is above 64 KiB. The
// budget is InflightBytes: 7/8 for clients, and a separate 1/8 for the inter-broker listener. Each use may fill it up to its fraction.
//
//	limit                 resource                               size             when full
//	Server.conns          connections                            ConnectionsMax   evict another one, or reject
//	conn.window           produced bytes that await followers    by their rate    stop reading at the next Produce
//	conn.held             frames of one connection               ConnectionBytes  stop reading
//	budget                small frames                           15/16            wait (*)
//	budget                large frames: first 64 KiB, the rest   1/4, 1/2         wait (*)
//	Server.largeFrames    CPU to read a large frame              P-1              wait
//	budget                decoded large requests                 3/4              wait (*)
//	Server.largeRequests  CPU to decode and handle them          P-1              wait
//	Server.largeFrames    CPU to validate a large batch          as above         wait
//	api.recompressMemory  batches being recompressed             PackingBytes     wait
//	api.codecs            CPU to compress and decompress         P-1              wait; holders yield after each MiB
//	api.txnMemory         waits for a previous transaction       WaitingBytes/2   try only once
//	api.logins            SASL steps of one address              4                wait 10 s, then fail
//	login.addresses       HTTP password checks of one address    1                wait
//	login.hashers         CPU to hash passwords                  P/2              wait
//	api.fetchMemory       parked fetches                         WaitingBytes     park for at most 100 ms
//	conn.queue            pending responses of one connection    PendingMax       stop reading
//	api.repairReads       reads for other nodes' repairs         4                wait
//	api.adminMemory       requests that wait for a controller    WaitingBytes/2   try only once
//	budget.encoders       CPU and uncounted memory to encode     2P               wait; large requests use largeRequests
//	budget                large responses, small responses       7/8, all         release the encoder and wait (*)
//
// (*) Stalled connections are closed to free memory (progress.go). After Options.Patience the waiting connection is closed.
//
// No CPU slot is held while waiting for memory, a socket, a disk or another node: handlers call limit.ReleaseSlot first. The three pools of
// P-1 slots each leave a CPU free, but together they may not. They must stay separate: a request holds largeRequests while it acquires
// the other two, so one shared pool would deadlock on two CPUs.
package transport
