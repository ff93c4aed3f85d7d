package api

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDebugDataIsCollectedOnceForAllRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache debugCache
		var collections atomic.Int32
		collect := func() []byte { return []byte{byte(collections.Add(1))} }
		bodies := make([][]byte, 100)
		var wg sync.WaitGroup
		for i := range bodies {
			wg.Go(func() { bodies[i] = cache.get(collect) })
		}
		wg.Wait()
		time.Sleep(debugCacheTTL - time.Millisecond)
		last := cache.get(collect)
		require.Equal(t, []byte{1}, last)
		for _, body := range bodies {
			require.Same(t, &last[0], &body[0], "responses share the memory")
		}
		time.Sleep(2 * time.Millisecond)
		require.Equal(t, []byte{2}, cache.get(collect))
	})
}
