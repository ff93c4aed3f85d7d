package logstore

import (
	"hash/maphash"
	"math/bits"
)

const (
	defaultKeyMapBytes = 48 << 20
	keySlotBytes       = 24
	minKeySlots        = 16
	keyMapGrowth       = 4 // so the old slots add a quarter to the memory while a map grows
)

// offsetMap maps keys to their latest offsets. It stores a 128-bit hash instead of the key: a collision is less likely than a
// hardware failure. It grows with the keys up to a limit; a log with more is cleaned in several passes.
type offsetMap struct {
	seeds      [2]maphash.Seed
	slots      []keySlot
	maxSlots   int
	used       int
	prefetched int64 // only keeps the compiler from dropping the loads of prefetch
}

type keyHash [2]uint64

type keySlot struct {
	hash   keyHash
	offset int64 // plus one; 0: the slot is free
}

// newOffsetMap returns a map for at most so many keys and bytes.
func newOffsetMap(keys, maxBytes int64) *offsetMap {
	slots := maxBytes / keySlotBytes
	if keys < slots {
		slots = min(slots, keys+keys/2)
	}
	m := &offsetMap{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, maxSlots: max(int(slots), minKeySlots)}
	m.grow()
	return m
}

// grow moves to the next size from which repeated growth ends exactly at maxSlots.
func (m *offsetMap) grow() {
	old, size := m.slots, m.maxSlots
	for size/keyMapGrowth > max(len(old), minKeySlots) {
		size /= keyMapGrowth
	}
	m.slots = make([]keySlot, size)
	for _, s := range old {
		if s.offset != 0 {
			*m.find(s.hash) = s
		}
	}
}

func (m *offsetMap) hash(key []byte) keyHash {
	return keyHash{maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)}
}

// firstSlot returns where the search for a hash begins. Slots are in hash order, so grow writes sequentially.
func (m *offsetMap) firstSlot(hash keyHash) uint64 {
	i, _ := bits.Mul64(hash[0], uint64(len(m.slots)))
	return i
}

// prefetch brings the first slots of some keys into the CPU cache.
func (m *offsetMap) prefetch(keys []recordKey) {
	for i := range keys {
		m.prefetched += m.slots[m.firstSlot(keys[i].hash)].offset
	}
}

// find returns the slot that has a hash, or the free one that would get it.
func (m *offsetMap) find(hash keyHash) *keySlot {
	i := m.firstSlot(hash)
	for m.slots[i].offset != 0 && m.slots[i].hash != hash {
		i++
		if i == uint64(len(m.slots)) {
			i = 0
		}
	}
	return &m.slots[i]
}

func (m *offsetMap) crowded() bool { return m.used >= len(m.slots)/4*3 }

// put records a key's latest offset. It returns false if the map is full.
func (m *offsetMap) put(hash keyHash, offset int64) bool {
	if m.crowded() && len(m.slots) < m.maxSlots {
		m.grow()
	}
	s := m.find(hash)
	if s.offset == 0 {
		if m.crowded() {
			return false
		}
		m.used++
	}
	*s = keySlot{hash, offset + 1}
	return true
}

// superseded reports whether a key has a newer record than the one at offset.
func (m *offsetMap) superseded(hash keyHash, offset int64) bool {
	return m.find(hash).offset > offset+1
}
