package prober

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
)

// registry holds the probers of the process. Its lock also guards the fields of every Handle and sharedProber, and is
// taken before that of a Prober.
var registry = struct {
	sync.Mutex
	probers map[shareKey]*sharedProber
}{probers: make(map[shareKey]*sharedProber)}

// shareKey is equal for configurations that can share a prober.
type shareKey struct {
	endpoints   string
	identity    string
	credentials credentials.TransportCredentials // Set if there is no identity.
	owner       *Handle                          // Set if the credentials cannot be compared either.
	login       *membership.Login
	logger      *slog.Logger
	tolerance   time.Duration
}

type sharedProber struct {
	prober *Prober
	key    shareKey
	users  int
}

// Handle is one user's reference to a prober. Users with equal configurations share one, so that the load on etcd does
// not grow with the number of clients in a process. A Handle is safe for concurrent use.
type Handle struct {
	config Config
	shared *sharedProber
	closed bool
}

// Open returns a handle on the shared prober for c, and starts that prober if necessary.
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	c.StallTolerance = cmp.Or(c.StallTolerance, DefaultStallTolerance)
	h := &Handle{config: c}
	registry.Lock()
	defer registry.Unlock()
	h.joinLocked(func() *machine { return newMachine(time.Now(), c.StallTolerance) })
	return h
}

// Use returns the shared prober for c and a function that releases it. It is [Open] for endpoints that never change.
func Use(c Config) (*Prober, func()) {
	h := Open(c)
	return h.prober(), h.Close
}

// Snapshot returns the newest snapshot, and a channel that is closed when there is a newer one.
func (h *Handle) Snapshot() (*Snapshot, <-chan struct{}) { return h.prober().Snapshot() }

// SetEndpoints replaces the endpoints, without affecting other users. Members that remain keep their state. Call
// [Handle.Snapshot] again afterwards, because the channel of an earlier call may belong to another prober.
func (h *Handle) SetEndpoints(endpoints []Endpoint) {
	h.Retarget(endpoints, h.prober().config.Login)
}

// Retarget is like [Handle.SetEndpoints], and also replaces the login. Use it if others share that login, because a
// token is valid in one cluster only.
func (h *Handle) Retarget(endpoints []Endpoint, login *membership.Login) {
	if unused := h.switchTo(sortedEndpoints(endpoints), login); unused != nil {
		unused.close()
	}
}

// Close releases the prober. The last user stops it and waits for its goroutines, but not for frozen members.
func (h *Handle) Close() {
	if unused := h.release(); unused != nil {
		unused.close()
	}
}

func (h *Handle) prober() *Prober {
	registry.Lock()
	defer registry.Unlock()
	return h.shared.prober
}

// switchTo changes a sole user's prober in place if the login stays. Otherwise it joins the prober of the new endpoints, or
// starts it from a copy of the old one's state. It returns the old prober if that has no users left.
func (h *Handle) switchTo(endpoints []Endpoint, login *membership.Login) (unused *Prober) {
	registry.Lock()
	defer registry.Unlock()
	if h.closed {
		return nil
	}
	h.config.Endpoints, h.config.Login = endpoints, login
	old, key := h.shared, h.key()
	if old.users == 1 && old.key.login == login && registry.probers[key] == nil {
		delete(registry.probers, old.key)
		old.key, registry.probers[key] = key, old
		old.prober.setEndpoints(endpoints)
		return nil
	}
	h.joinLocked(old.prober.forkMachine)
	return old.leaveLocked()
}

func (h *Handle) release() (unused *Prober) {
	registry.Lock()
	defer registry.Unlock()
	if h.closed {
		return nil
	}
	h.closed = true
	return h.shared.leaveLocked()
}

func (h *Handle) joinLocked(initial func() *machine) {
	key := h.key()
	if registry.probers[key] == nil {
		registry.probers[key] = &sharedProber{prober: start(h.config, initial()), key: key}
	}
	h.shared = registry.probers[key]
	h.shared.users++
}

func (s *sharedProber) leaveLocked() (unused *Prober) {
	if s.users--; s.users > 0 {
		return nil
	}
	delete(registry.probers, s.key)
	return s.prober
}

func (h *Handle) key() shareKey {
	c := h.config
	key := shareKey{endpoints: fmt.Sprint(c.Endpoints), identity: c.Identity, login: c.Login, logger: c.Logger, tolerance: c.StallTolerance}
	switch {
	case c.Identity != "":
	case reflect.ValueOf(c.Credentials).Comparable():
		key.credentials = c.Credentials
	default:
		key.owner = h
	}
	return key
}
