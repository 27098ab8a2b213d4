// The failure monitor of each address, shared by all calls: whether it is alive, and how long it takes.

package shardglass

import (
	"context"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	probeTimeoutMin    = 500 * time.Millisecond // a frozen node is left after three times this
	responseTimeoutMin = 2 * time.Second        // a request may have to wait for an election
)

type node struct {
	url    string
	pool   *pool
	probes *pool // a busy node is slow to accept a new connection
	// The rest is guarded by monitors.
	probeTimeout, responseTimeout learnedTimeout
	failedAt, downUntil, heardAt  time.Time
	aliveAt                       time.Time // the start of the newest attempt that it has answered
	suspectedAt, witnessedAt      time.Time // in this silence: its first probe, and another node's answer
	resentAt, overtakenAt         time.Time
	mayProbeAt                    time.Time
	isProbing                     bool
}

var (
	monitors   sync.Mutex
	knownNodes = map[string]*node{}
)

// configuredNodes returns at least one node. Without any, its empty URL makes the attempt fail.
func configuredNodes() (nodes []*node) {
	urls := strings.FieldsFunc(os.Getenv("SHARDGLASS_URL"), func(c rune) bool { return c == ',' || c <= ' ' })
	if len(urls) == 0 {
		urls = []string{""}
	}
	monitors.Lock()
	defer monitors.Unlock()
	for _, url := range urls {
		if knownNodes[url] == nil {
			known := &node{url: strings.TrimRight(url, "/"), pool: newPool(), probes: newPool()}
			known.probeTimeout.least, known.responseTimeout.least = probeTimeoutMin, responseTimeoutMin
			knownNodes[url] = known
		}
		nodes = append(nodes, knownNodes[url])
	}
	return nodes
}

func (n *node) markFailed() {
	monitors.Lock()
	defer monitors.Unlock()
	n.failedAt = time.Now()
}

func (n *node) markHeard() {
	monitors.Lock()
	defer monitors.Unlock()
	n.heardAt, n.suspectedAt, n.witnessedAt, n.downUntil = time.Now(), time.Time{}, time.Time{}, time.Time{}
}

func (n *node) learn(answered *attempt, timeout *learnedTimeout) {
	n.markHeard()
	monitors.Lock()
	defer monitors.Unlock()
	if n.aliveAt = later(n.aliveAt, answered.begunAt); answered.wait == 0 {
		timeout.onWaited(answered.begunAt.Add(answered.allowance), n.heardAt)
	}
}

// onSilence finds a node down if it misses its probe, and stays silent after another has answered a
// later one. So nobody is blamed if all are slow, or if this process was paused. The caller holds monitors.
func (n *node) onSilence(all []*node, now time.Time) {
	n.probe(now)
	switch timeout := n.probeTimeout.at(now); {
	case n.suspectedAt.IsZero():
		n.suspectedAt = now
	case !n.witnessedAt.IsZero():
		if now.Sub(n.witnessedAt) >= timeout {
			n.suspectedAt, n.witnessedAt, n.downUntil = time.Time{}, time.Time{}, now.Add(halfLife)
		}
	case now.Sub(n.suspectedAt) >= timeout:
		for _, other := range all {
			if other.aliveAt.After(n.suspectedAt) {
				n.witnessedAt = now
			} else {
				other.probe(now)
			}
		}
	}
}

// mayResend lets one resend at a time tell a slow node from a dead connection. If it overtakes, the
// others follow. The caller holds monitors.
func (n *node) mayResend(silent *attempt, now time.Time) bool {
	isDue := now.Sub(n.resentAt) >= n.responseTimeout.at(now) || silent.begunAt.Before(n.overtakenAt)
	if !isDue || !budget.add(-1) {
		return false
	}
	n.resentAt = now
	return true
}

func (n *node) onOvertaken(winner *attempt) {
	monitors.Lock()
	defer monitors.Unlock()
	n.failedAt, n.overtakenAt = time.Now(), time.Now()
	budget.add(1)
	if time.Since(winner.begunAt) < probeTimeoutMin { // nobody is too busy for new connections
		n.pool.doubt(winner.begunAt)
	}
}

func (n *node) probe(now time.Time) {
	outgoing, err := http.NewRequest(http.MethodGet, n.url+"/healthz", nil)
	if err != nil || n.isProbing || now.Before(n.mayProbeAt) {
		return
	}
	n.isProbing = true
	probe := newAttempt(context.Background(), n, outgoing)
	probe.pool, probe.isUrgent = n.probes, true
	go func() {
		probe.release()
		probe.run(&n.probeTimeout)
		monitors.Lock()
		defer monitors.Unlock()
		n.isProbing, n.mayProbeAt = false, time.Now().Add(n.probeTimeout.at(time.Now()))
	}()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
