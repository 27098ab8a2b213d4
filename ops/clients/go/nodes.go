// What this process knows about each node, across requests.

package shardglass

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type node struct {
	url      string
	failedAt atomic.Int64 // since start; 0 for never
	heardAt  atomic.Int64
}

var (
	start      = time.Now()
	knownNodes sync.Map // URL → *node
)

// configuredNodes returns at least one node. Without any, its empty URL makes the attempt fail.
func configuredNodes() []*node {
	urls := strings.FieldsFunc(os.Getenv("SHARDGLASS_URL"), func(c rune) bool { return c == ',' || c <= ' ' })
	if len(urls) == 0 {
		return []*node{{}}
	}
	nodes := make([]*node, len(urls))
	for i, url := range urls {
		known, _ := knownNodes.LoadOrStore(url, &node{url: strings.TrimRight(url, "/")})
		nodes[i] = known.(*node)
	}
	return nodes
}

// nextNode returns the first node that has never failed, or else the one that failed longest ago.
func nextNode(nodes []*node) *node {
	next := nodes[0]
	for _, node := range nodes {
		if node.failedAt.Load() < next.failedAt.Load() {
			next = node
		}
	}
	return next
}

func (n *node) markFailed() { n.failedAt.Store(int64(time.Since(start)) + 1) }

func (n *node) markHeard() { n.heardAt.Store(int64(time.Since(start))) }

func (n *node) silentFor() time.Duration { return time.Since(start) - time.Duration(n.heardAt.Load()) }
