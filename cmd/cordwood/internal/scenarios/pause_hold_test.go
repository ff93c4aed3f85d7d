package scenarios

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestEachHeldClientMeetsTheFaultWithItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holds := []*transactionHold{newTransactionHold(kmsg.Produce), newTransactionHold(kmsg.EndTxn)}
		frozen := make(chan struct{})
		metTheFault := make([]kmsg.Key, len(holds))
		var clients sync.WaitGroup
		for i, h := range holds {
			clients.Go(func() {
				for {
					for _, request := range []kmsg.Key{kmsg.Produce, kmsg.EndTxn} {
						h.pass(t.Context(), request)
						select {
						case <-frozen:
							metTheFault[i] = request
							return
						default:
							time.Sleep(time.Duration(i+1) * time.Second)
						}
					}
				}
			})
		}
		synctest.Wait()
		require.NoError(t, whileHeld(t.Context(), holds, func() error {
			close(frozen)
			return nil
		}))
		clients.Wait()
		require.Equal(t, []kmsg.Key{kmsg.Produce, kmsg.EndTxn}, metTheFault)
	})
}

func TestNoFaultIsPlantedIfAClientMissesItsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := whileHeld(t.Context(), []*transactionHold{newTransactionHold(kmsg.EndTxn)}, func() error {
			t.Error("the fault was planted")
			return nil
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "no transaction has reached its EndTxn request")
	})
}
