// Locks and registrations: keys that expire unless their owner renews them. A TTL is counted from when
// its renewal was first sent, so it ends here before it can end in the cluster.

package shardglass

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"sync/atomic"
	"time"
)

const (
	lockWait    = 5 * time.Minute
	renewAfter  = 0.25 // of the TTL
	giveUpAfter = 0.75 // of the TTL; the rest is for the work to stop
	// How long tidying up may take at least: a key that is left behind expires anyway.
	tidyUpMin = time.Second
	// A timer does not count a suspend of the machine.
	clockCheckEvery = 250 * time.Millisecond
)

// WithLock runs work with the fencing token, and a context that ends with the TTL.
func WithLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	lease, err := acquire(ctx, name, ttl)
	if err != nil {
		return err
	}
	defer lease.release(ctx)
	timed, cancel := context.WithDeadline(ctx, lease.sentAt.Load().Add(ttl))
	defer cancel()
	held := lease.until(timed, 1)
	defer held.lose()
	return work(held, fmt.Sprint(lease.version))
}

// WithRenewedLock is like WithLock, but the context lasts until the lock may be lost.
func WithRenewedLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, string) error) error {
	lease, err := acquire(ctx, name, ttl)
	if err != nil {
		return err
	}
	defer lease.release(ctx)
	held := lease.until(ctx, giveUpAfter)
	defer held.lose()
	go func() {
		for sleep(held, lease.left(renewAfter)) {
			if err := lease.renew(untraced(held), 0); hasCode(err, "condition-failed") {
				held.markLost()
			} else if err != nil { // any other failure may pass while the lease lasts
				sleep(held, shorter(time.Second, ttl/8))
			}
		}
	}()
	return work(held, fmt.Sprint(lease.version))
}

// lease is a granted lock.
type lease struct {
	name    string
	version uint64
	ttl     time.Duration
	sentAt  atomic.Pointer[time.Time]
	isLost  atomic.Bool
}

func acquire(ctx context.Context, name string, ttl time.Duration) (*lease, error) {
	if ttl < time.Millisecond {
		return nil, &Error{Code: "bad-request", Outcome: "not_applied", cause: fmt.Errorf("a TTL of %v is too short for a lock", ttl)}
	}
	for waitEnds := time.Now().Add(lockWait); ; {
		reply, err := Request(ctx, Call{Method: "POST", Path: "locks", Key: name, TTL: ttl, Wait: longer(0, time.Until(waitEnds))})
		if err != nil {
			return nil, err
		}
		var grant struct{ Version uint64 }
		if err := json.Unmarshal(reply.Body, &grant); err != nil {
			return nil, err
		}
		granted, now := &lease{name: name, version: grant.Version, ttl: ttl}, time.Now()
		granted.sentAt.Store(&now)
		if err = granted.renew(ctx, ttl/2); err == nil { // nobody knows how long the grant was on its way
			return granted, nil
		}
		granted.release(ctx)
		if time.Now().After(waitEnds) || ctx.Err() != nil || !hasCode(err, "timeout", "condition-failed") {
			return nil, err
		}
	}
}

// left returns the time until this fraction of the TTL has passed. The wall clock covers a suspend.
func (l *lease) left(fraction float64) time.Duration {
	sentAt := *l.sentAt.Load()
	return time.Duration(fraction*float64(l.ttl)) - longer(time.Since(sentAt), time.Since(sentAt.Round(0)))
}

func (l *lease) renew(ctx context.Context, within time.Duration) error {
	sentAt := time.Now()
	call := Call{Method: "PUT", Path: "locks", Key: l.name, IfMatch: etagOf(l.version), TTL: l.ttl, Within: within}
	_, err := renewal(call).run(ctx)
	if err == nil {
		l.sentAt.Store(&sentAt)
	}
	return err
}

func renewal(call Call) request { return request{Call: call, isRenewal: true, isEstablished: true} }

func (l *lease) release(ctx context.Context) {
	tidyUp(ctx, Call{Method: "DELETE", Path: "locks", Key: l.name, IfMatch: etagOf(l.version)}, l.left(1))
}

func tidyUp(ctx context.Context, call Call, expiresIn time.Duration) {
	call.Within = longer(tidyUpMin, shorter(expiresIn, defaultWithin))
	if _, err := Request(detached(ctx), call); err != nil && !hasCode(err, "condition-failed") {
		log.Printf("shardglass: %s is left to expire: %v", call.Key, err)
	}
}

// heldContext ends when a fraction of its lease's TTL has passed without a renewal.
type heldContext struct {
	context.Context
	lose     context.CancelFunc
	lease    *lease
	fraction float64
}

func (l *lease) until(ctx context.Context, fraction float64) heldContext {
	inner, lose := context.WithCancel(context.WithValue(ctx, leaseKey{}, l))
	held := heldContext{inner, lose, l, fraction}
	go func() {
		for sleep(held, shorter(l.left(fraction), clockCheckEvery)) { // which calls held.Err
		}
	}()
	return held
}

// Err checks the clock, so it is right even just after the whole process was paused.
func (c heldContext) Err() error {
	if deadline, ok := c.Deadline(); ok && time.Until(deadline) <= 0 {
		<-c.Context.Done() // the deadline's timer is due, and gives DeadlineExceeded
	} else if c.lease.left(c.fraction) <= 0 {
		c.markLost()
	}
	return c.Context.Err()
}

// leaseKey finds the lease in the context of a lock's work, so that a failed request can name it.
type leaseKey struct{}

func (c heldContext) markLost() {
	if c.Context.Err() == nil && !c.lease.isLost.Swap(true) {
		log.Printf("shardglass: the lock %s is lost", c.lease.name)
	}
	c.lose()
}

// Register keeps key alive until ctx ends, and writes it again if it has expired. It renews and deletes
// only its own write: while another instance has the key, this one stands by.
func Register(ctx context.Context, key, address string, ttl time.Duration) error {
	if ttl < time.Millisecond {
		return &Error{Code: "bad-request", Outcome: "not_applied", cause: fmt.Errorf("a TTL of %v is too short to register", ttl)}
	}
	// A write that is under way when ctx ends gets time to finish, since only its version can delete it.
	writing, stop := context.WithCancel(detached(ctx))
	defer stop()
	go func() {
		select {
		case <-ctx.Done():
			sleep(writing, tidyUpMin)
			stop()
		case <-writing.Done():
		}
	}()
	first := ctx
	if ctx.Err() == nil {
		first = writing
	}
	reply, err := Request(first, Call{Method: "PUT", Path: "kv", Key: key, Body: []byte(address), TTL: ttl})
	if hasCode(err, "aborted") {
		return fmt.Errorf("%w: %v", ctx.Err(), err)
	} else if err != nil {
		return err
	}
	version := versionIn(reply.ETag)
	defer func() { tidyUp(ctx, Call{Method: "DELETE", Path: "kv", Key: key, IfMatch: etagOf(version)}, ttl) }()
	for started := time.Now(); sleep(ctx, ttl/3-time.Since(started)); {
		started = time.Now()
		touched, err := renewal(Call{Method: "POST", Path: "touch", Key: key, IfMatch: etagOf(version), TTL: ttl, Within: ttl}).run(untraced(ctx))
		if hasCode(err, "condition-failed") || (err == nil && touched.Status == 404) {
			var written uint64
			if written, err = CompareAndSet(untraced(writing), Entry{Key: key, Value: []byte(address), TTL: ttl}); written != 0 {
				version = written
			}
		}
		if hasCode(err, "unauthorized", "forbidden", "bad-request") {
			return err
		}
	}
	return nil
}
