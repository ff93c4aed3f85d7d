package tier

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"cordwood/fsm/metadata"
)

// A manifest that lists all objects itself makes each upload cost as much as all earlier ones. From pagesLevel on it
// lists only the newest, and names pages for the others. A page has the format of a manifest without pages, and successive manifests share
// it. pageFanout pages of one size are merged, so that a reader needs few. There are four sizes, so an entry is written to four pages at
// most.
const (
	pagesLevel = metadata.RepairLevel // the first at which every node reads pages

	pageObjects    = 16
	pageFanout     = 16
	maxPageObjects = pageObjects * pageFanout * pageFanout * pageFanout
	parallelPages  = 16
)

// readManifest reads a manifest with its pages.
func (r remoteLog) readManifest(ctx context.Context, name string) (*manifest, error) {
	head, err := r.readManifestFile(ctx, name)
	if err != nil || len(head.pages) == 0 {
		return head, err
	}
	parts := make([]*manifest, len(head.pages))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelPages)
	for i, page := range head.pages {
		reads.Go(func() (err error) {
			parts[i], err = r.readManifestFile(ctx, page)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	m := &manifest{pages: head.pages}
	for _, part := range append(parts, head) {
		m.objects = append(m.objects, part.objects...)
		m.addEpochs(part.epochs)
	}
	if !m.valid() || !m.holds(head.first) {
		return nil, r.named(name, fmt.Errorf("%w: its pages do not fit together", errCorruptManifest))
	}
	return m.withoutOldest(m.find(head.first)), nil
}

// objectsIn returns how many of m's objects its first n pages list.
func (m *manifest) objectsIn(n int) int {
	if n == 0 {
		return 0
	}
	end, _, _, _ := parseName(m.pages[n-1])
	return m.find(end)
}

// repaged returns m without the pages whose objects are all gone. If enough objects are in no page, the last page is a new one, whose
// content is returned too. The last object stays in the manifest itself.
func (m *manifest) repaged(leaderEpoch int32) (next, newPage *manifest) {
	next = new(*m)
	for len(next.pages) > 0 && next.objectsIn(1) == 0 {
		next.pages = next.pages[1:]
	}
	kept, end := len(next.pages), len(m.objects)-1
	if end-next.objectsIn(kept) < pageObjects {
		return next, nil
	}
	for size := pageObjects * pageFanout; size <= maxPageObjects && kept >= pageFanout-1; size *= pageFanout {
		oldest := kept - (pageFanout - 1)
		if next.objectsIn(oldest+1)-next.objectsIn(oldest) >= size { // it is of a larger size already
			break
		}
		kept = oldest
	}
	newPage = m.slice(next.objectsIn(kept), end)
	next.pages = append(slices.Clone(next.pages[:kept]), newName(newPage.end(), leaderEpoch, pageKind))
	return next, newPage
}

// head returns the part of m that its own file holds.
func (m *manifest) head() *manifest {
	head := m.slice(m.objectsIn(len(m.pages)), len(m.objects))
	head.pages, head.first = m.pages, m.objects[0].base
	return head
}

// pagesOnlyIn returns the keys of the pages that m has and other lacks.
func (r remoteLog) pagesOnlyIn(m, other *manifest) (keys []string) {
	for _, name := range m.pages {
		if !slices.Contains(other.pages, name) {
			keys = append(keys, r.key(name))
		}
	}
	return keys
}
