// How long a client waits for a node, and how often it may add to a node's load.

package shardglass

import (
	"math"
	"sync"
	"time"
)

const (
	margin        = 2 // a timeout as a multiple of the longest recent delay
	halfLife      = 10 * time.Second
	retryReserve  = 10 // the retries that a client can save up
	callsPerRetry = 10
)

// learnedTimeout is short while a node is calm, and follows its longest recent delay, as
// server/base/learned-timeout.ts does.
type learnedTimeout struct {
	least, peak, beforeIncident time.Duration
	peakAt, incidentAt          time.Time
}

func (t *learnedTimeout) at(now time.Time) time.Duration {
	learned := margin * float64(t.peak) * math.Exp2(-now.Sub(t.peakAt).Seconds()/halfLife.Seconds())
	return longer(t.least, time.Duration(learned))
}

// onWaited takes waits that overlap for one incident, which at most doubles the timeout.
func (t *learnedTimeout) onWaited(since, now time.Time) {
	before := t.at(now)
	if margin*now.Sub(since) > before && !since.Before(t.incidentAt) {
		t.incidentAt, t.beforeIncident = now, before
	}
	if counted := shorter(now.Sub(since), t.beforeIncident); margin*counted > before {
		t.peak, t.peakAt = counted, now
	}
}

// retryBudget is filled by calls, and also by time, or a lone call could be left without any retry.
type retryBudget struct {
	sync.Mutex
	balance   float64
	changedAt time.Time
}

var budget retryBudget

// add returns false, and takes nothing, if the balance would be negative.
func (b *retryBudget) add(retries float64) bool {
	b.Lock()
	defer b.Unlock()
	balance := math.Min(retryReserve, b.balance+retryReserve*time.Since(b.changedAt).Seconds()/halfLife.Seconds()) + retries
	if balance >= 0 {
		b.balance, b.changedAt = balance, time.Now()
	}
	return balance >= 0
}
