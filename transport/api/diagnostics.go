package api

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
	"cordwood/transport/dialect"
)

// withDiagnostics completes a DescribeConfigs response with the private fields that doctor and debug bundle request.
func (h *Handlers) withDiagnostics(
	r *transport.Request, req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse,
) transport.Response {
	_, wanted := dialect.Field(&req.UnknownTags, dialect.TagNodeSettings)
	if wanted && h.Node.Settings != nil && h.authorizeCluster(r, toDescribeConfigs) {
		resp.UnknownTags.Set(dialect.TagNodeSettings, h.Node.Settings().Encode())
	}
	if _, wanted = dialect.Field(&req.UnknownTags, dialect.TagNodeDebug); !wanted || h.Node.Debug == nil {
		return body(resp)
	}
	if !h.authorizeCluster(r, toAlter) { // as for profiles over HTTP: the log names every user, topic and group
		resp.UnknownTags.Set(dialect.TagNodeDebug, dialect.NodeDebug{Error: "this requires Alter on the cluster"}.Encode())
		return body(resp)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		collect := func() []byte { return h.Node.Debug(context.WithoutCancel(ctx)).Encode() } // other clients may wait for it too
		resp.UnknownTags.Set(dialect.TagNodeDebug, h.debugCache.get(collect))
		return resp
	})
}

// debugCacheTTL is how long the collected debug data serves further requests.
const debugCacheTTL = 5 * time.Second

// debugCache shares one encoded dialect.NodeDebug between requests. Collecting it visits every goroutine and metric, and its megabytes
// count against limits.inflight_bytes only once a response is encoded, so neither cost may grow with the number of requests. Safe for
// concurrent use.
type debugCache struct {
	mu   sync.Mutex
	body func() []byte // nil if nothing is cached or being collected
}

// get returns the cached body, which must not be changed. collect must bound its own duration.
func (c *debugCache) get(collect func() []byte) []byte {
	c.mu.Lock()
	if c.body == nil {
		c.body = sync.OnceValue(func() []byte {
			defer time.AfterFunc(debugCacheTTL, c.clear)
			return collect()
		})
	}
	body := c.body
	c.mu.Unlock()
	return body()
}

func (c *debugCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.body = nil
}
