// The connections to one address. Each is a transport of its own, since net/http cannot be told to
// avoid a connection without closing it.

package shardglass

import (
	"net/http"
	"sync"
	"time"
)

// Per address. Half are for calls, and further calls wait. The rest are for resends, and for requests
// that were given up.
const connectionsMax = 256

// A slow node that is given hundreds of handshakes finishes none in time.
const dialsMax = 4

type pool struct {
	dialing          chan struct{} // one element for each call that may open a connection
	freed            chan struct{} // wakes a call that waits for its turn to dial
	awaited, running chan struct{} // one element for each attempt
	sync.Mutex
	idle        []*connection // the newest last
	doubtsUntil time.Time     // a connection that has been idle since before then may be dead
}

type connection struct {
	http.Client
	model     *http.Transport // nil if the program has a transport of another type, which all share
	idleSince time.Time
}

func newPool() *pool {
	size := connectionsMax
	if base, isStandard := http.DefaultTransport.(*http.Transport); isStandard && base.MaxConnsPerHost > 0 {
		size = base.MaxConnsPerHost
	}
	return &pool{
		dialing: make(chan struct{}, dialsMax),
		freed:   make(chan struct{}),
		awaited: make(chan struct{}, (size+1)/2),
		running: make(chan struct{}, size),
	}
}

func (p *pool) take(isFresh bool) *connection {
	model := shared.current()
	p.Lock()
	defer p.Unlock()
	if last := len(p.idle) - 1; last >= 0 && !isFresh && p.idle[last].model == model && p.idle[last].idleSince.After(p.doubtsUntil) {
		taken := p.idle[last]
		p.idle = p.idle[:last]
		return taken
	}
	for len(p.idle) > 0 && (len(p.idle)+len(p.running) > cap(p.running) || p.idle[0].model != model) {
		if p.idle[0].model != nil {
			p.idle[0].CloseIdleConnections()
		}
		p.idle = p.idle[1:]
	}
	// Go would repeat a redirected PUT as a GET, and report that one's success.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	fresh := &connection{Client: http.Client{CheckRedirect: stay}, model: model}
	if model != nil {
		fresh.Transport = model.Clone()
	}
	return fresh
}

func (p *pool) keep(used *connection) {
	p.Lock()
	defer p.Unlock()
	used.idleSince = time.Now()
	p.idle = append(p.idle, used)
	select {
	case p.freed <- struct{}{}:
	default:
	}
}

func (p *pool) hasIdle() bool {
	p.Lock()
	defer p.Unlock()
	return len(p.idle) > 0
}

func (p *pool) doubt(until time.Time) {
	p.Lock()
	defer p.Unlock()
	p.doubtsUntil = later(p.doubtsUntil, until)
}
