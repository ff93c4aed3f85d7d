package torture

import (
	"errors"
	"fmt"
	"path/filepath"

	"cordwood/integration/harness"
	"cordwood/integration/internal/fakes3"
)

// storeTimeout is short, so that requests time out during a fault.
const storeTimeout = "3s"

// objectStore is one bucket with an endpoint for each node, by id, so that faults can hit single nodes.
type objectStore map[int]*fakes3.Endpoint

// addObjectStore starts a store in the cluster's directory, and configures the nodes to use it.
func addObjectStore(o *harness.Options) (objectStore, error) {
	s := objectStore{}
	for id := 1; id <= o.Nodes; id++ {
		endpoint, err := fakes3.Listen(filepath.Join(o.Dir, "store"))
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		s[id] = endpoint
	}
	o.NodeSettings = func(id int) string {
		return fmt.Sprintf("tier: { timeout: %s, %s }", storeTimeout, s[id].TierSettings())
	}
	return s, nil
}

func (s objectStore) close() error {
	var errs []error
	for _, endpoint := range s {
		errs = append(errs, endpoint.Close())
	}
	return errors.Join(errs...)
}
