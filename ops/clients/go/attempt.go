// One HTTP exchange with one node. It can outlast its call, so that lateness closes no connection.

package shardglass

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	nodeTimeMax = time.Minute // the longest deadline that a node accepts
	nodeShare   = 0.9         // of the time left: the node gives up first, so that its response can state the outcome
)

type response struct {
	Reply
	header http.Header
}

type attempt struct {
	node      *node
	pool      *pool
	outgoing  *http.Request
	deadline  time.Time     // zero for none
	wait      time.Duration // how long the node is asked to hold the request
	allowance time.Duration // how much longer than others it may rightly be silent
	isUrgent  bool          // outside the pool's bounds
	isResend  bool          // it does not wait behind new calls
	isFresh   bool          // it takes a new connection

	awaited            context.Context
	release, close     context.CancelFunc // the first gives up its turn, the second its connection too
	madeAt             time.Time
	begunAt, heardAt   time.Time // guarded by monitors; zero while it is in the queue
	dials, connections atomic.Int32
	hasDialTurn        atomic.Bool
	done               chan struct{}
	response           response
	err                error
}

func newAttempt(ctx context.Context, node *node, outgoing *http.Request) *attempt {
	a := &attempt{node: node, pool: node.pool, madeAt: time.Now(), done: make(chan struct{})}
	a.deadline, _ = ctx.Deadline()
	ctx, a.close = context.WithCancel(valuesOf{context.Background(), ctx})
	a.awaited, a.release = context.WithCancel(ctx)
	a.outgoing = outgoing.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { a.dials.Add(1) },
		GotConn: func(httptrace.GotConnInfo) {
			a.connections.Add(1)
			a.endDialTurn()
		},
		// A probe may wait behind handshakes, which show as well that the node is alive.
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			if err == nil {
				node.markHeard()
			}
		},
	}))
	return a
}

func (a *attempt) run(timeout *learnedTimeout) {
	defer close(a.done)
	defer a.close()
	pool, hasTurn := a.pool, !a.isUrgent && !a.isResend
	if hasTurn && !a.enter(pool.awaited) {
		return
	}
	go func() {
		if <-a.awaited.Done(); hasTurn {
			<-pool.awaited
			a.endDialTurn()
		}
		// A node must learn at once that nobody waits, or it would grant a lock.
		if time.Since(a.madeAt) >= a.wait {
			sleep(a.outgoing.Context(), a.timeLeft()+halfLife)
		}
		a.close()
	}()
	if !a.isUrgent {
		if !a.enter(pool.running) {
			return
		}
		defer func() { <-pool.running }()
	}
	defer a.endDialTurn()
	if hasTurn && !a.awaitConnection() {
		return
	}
	if a.begin() {
		if a.err = a.exchange(); a.err == nil {
			a.node.learn(a, timeout)
		}
	}
}

func (a *attempt) enter(bound chan struct{}) bool {
	select {
	case bound <- struct{}{}:
		return true
	case <-a.awaited.Done():
		a.err = errNotBegun
		return false
	}
}

// awaitConnection waits for an idle connection, or for a turn to open one.
func (a *attempt) awaitConnection() bool {
	// Another transport does not report its connections.
	if a.pool.hasIdle() || shared.current() == nil {
		return true
	}
	select {
	case a.pool.dialing <- struct{}{}:
		a.hasDialTurn.Store(true)
	case <-a.pool.freed:
	case <-a.awaited.Done():
		a.err = errNotBegun
		return false
	}
	return true
}

func (a *attempt) endDialTurn() {
	if a.hasDialTurn.Swap(false) {
		<-a.pool.dialing
	}
}

// begin refuses a request that a backlog has left little time: it would take the turn of one that can succeed.
func (a *attempt) begin() bool {
	monitors.Lock()
	defer monitors.Unlock()
	now := time.Now()
	if !a.isUrgent && a.timeLeft() < shorter(now.Sub(a.madeAt), a.node.responseTimeout.at(now)) {
		a.err = errNotBegun
		return false
	}
	a.begunAt = now
	return true
}

func (a *attempt) exchange() error {
	if a.wait == 0 {
		a.outgoing.Header.Set("Shardglass-Timeout-Ms", nodeMilliseconds(a.timeLeft()))
	}
	connection := a.pool.take(a.isFresh)
	incoming, err := connection.Do(a.outgoing)
	if err == nil {
		a.response = response{Reply{Status: incoming.StatusCode, ETag: incoming.Header.Get("ETag")}, incoming.Header}
		a.response.Body, err = io.ReadAll(progress{incoming.Body, a})
		incoming.Body.Close()
	}
	if err == nil {
		a.pool.keep(connection)
	} else if connection.model != nil {
		connection.CloseIdleConnections() // also one that is still being opened
	}
	return err
}

// isSent is final once the attempt is done. A replaced http.DefaultTransport may report no dials.
func (a *attempt) isSent() bool {
	return a.connections.Load() > 0 || (a.dials.Load() == 0 && !a.begunAt.IsZero())
}

func (a *attempt) timeLeft() time.Duration {
	if a.deadline.IsZero() {
		return nodeTimeMax
	}
	return shorter(nodeTimeMax, time.Until(a.deadline))
}

func nodeMilliseconds(left time.Duration) string {
	return fmt.Sprint(longer(time.Duration(nodeShare*float64(left)), time.Millisecond).Milliseconds())
}

// valuesOf has the values of a context, but not its end.
type valuesOf struct {
	context.Context
	values context.Context
}

func (c valuesOf) Value(key any) any { return c.values.Value(key) }

// progress notes each read.
type progress struct {
	io.Reader
	attempt *attempt
}

func (p progress) Read(buffer []byte) (int, error) {
	monitors.Lock()
	p.attempt.heardAt = time.Now()
	monitors.Unlock()
	return p.Reader.Read(buffer)
}
