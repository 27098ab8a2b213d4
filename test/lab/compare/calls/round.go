// A round is one kind of call on one system: its keys, its warm-up, and the removal of what it wrote.
// A failed call or a wrong response panics, and becomes the trouble of its row.
package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	etcd "go.etcd.io/etcd/client/v3"
)

const (
	callersMax = 64
	// The most that etcd takes in one transaction.
	txnOpsMax = 128
	// For a kind's operations. Those of a system that keeps up take a few seconds.
	runTimeMax = 30 * time.Second
	// For all of a round.
	roundTimeMax = 5 * time.Minute
)

// Values are slices of this, so they do not compress, and can be checked without being kept.
var noise = func() string {
	random := make([]byte, 2<<20)
	rand.New(rand.NewSource(1)).Read(random)
	return string(random)
}()

// Numbered keys, which sort by their numbers, and their values.
type keys struct {
	prefix, stem, suffix string
	valueBytes           int
}

func (k keys) key(number int) string {
	return fmt.Sprintf("%s%s%07d%s", k.prefix, k.stem, number, k.suffix)
}

func (k keys) value(number int) string {
	return noise[number%(1<<20):][:k.valueBytes]
}

func (k keys) below(folder string) keys {
	k.prefix += folder + "/"
	return k
}

// Expects these to be the keys from `first` on, with their values.
func (k keys) expect(found []*mvccpb.KeyValue, first, count int) {
	expect(len(found) == count, "the number of keys")
	for at, one := range found {
		expect(string(one.Key) == k.key(first+at) && string(one.Value) == k.value(first+at), "a key or its value")
	}
}

type round struct {
	keys
	side *side
	kind kind
	// The client under measurement. Preparations go by side.grpc.
	*client
	ctx    context.Context
	cancel func()
	// Draws the same numbers on both sides.
	random *rand.Rand
	// Operations are numbered from 0: first those of the warm-up, then the measured ones.
	warmUps, count int
	operation      func(number int)
	used           usage
}

func newRound(s *side, k kind, transport string) *round {
	r := &round{side: s, kind: k, client: s.grpc}
	r.ctx, r.cancel = context.WithTimeout(context.Background(), roundTimeMax)
	r.random = rand.New(rand.NewSource(*seed<<32 + int64(crc32.ChecksumIEEE([]byte(k.name)))))
	r.keys = keys{prefix: "/" + transport + "/" + k.name + "/", valueBytes: r.vary(256)}
	if *seed != 0 {
		stems := []string{"", "registry/pods/kube-system/", "\x00\xff\x01", strings.Repeat("deep/", r.vary(30))}
		r.stem, r.suffix = stems[r.random.Intn(len(stems))], noise[:r.random.Intn(40)]
	}
	count := float64(k.count) * *work
	if transport == "gateway" {
		r.client = s.gateway
		if k.traits&resumes != 0 {
			r.client = s.multiplexed
		}
		count /= 2 // each costs etcd twice as much, or more
	}
	r.count = int(math.Ceil(count))
	r.warmUps = (r.count + 1) / 2
	return r
}

// With a seed, between half and twice the size.
func (r *round) vary(size int) int {
	if *seed == 0 {
		return size
	}
	return int(math.Ceil(float64(size) * math.Exp2(2*r.random.Float64()-1)))
}

func (r *round) total() int { return r.warmUps + r.count }

func (r *round) prepare() {
	r.operation = r.kind.prepare(r)
	if r.kind.traits&sharesDataset == 0 {
		r.side.writtenAt = time.Now()
	}
	r.run(0, r.warmUps)
}

func (r *round) run(first, count int) {
	limit := time.Duration(float64(runTimeMax) * math.Max(1, *work))
	defer time.AfterFunc(limit, r.cancel).Stop()
	each(count, r.kind.callers, func(at int) { r.operation(first + at) })
	if r.kind.traits&writes != 0 {
		r.side.writtenAt = time.Now()
	}
}

// Leaves the shared dataset alone in the system, without history.
func (r *round) cleanUp() {
	r.cancel()
	if r.kind.traits&sharesDataset != 0 {
		return
	}
	r.ctx, r.cancel = context.WithTimeout(context.Background(), roundTimeMax)
	defer r.cancel()
	r.client = r.side.grpc
	leases := must(r.Leases(r.ctx)).Leases
	each(len(leases), callersMax, func(at int) { must(r.Revoke(r.ctx, leases[at].ID)) })
	must(r.Put(r.ctx, r.prefix, "")) // a compaction needs a new revision
	r.compact(must(r.Delete(r.ctx, r.prefix, etcd.WithPrefix())).Header.Revision)
	r.side.writtenAt = time.Now()
}

// Returns once the history is deleted. Shardglass waits for that before it disarms an alarm.
func (r *round) compact(revision int64) {
	must(r.Compact(r.ctx, revision, etcd.WithCompactPhysical()))
	must(r.side.grpc.AlarmDisarm(r.ctx, &etcd.AlarmMember{MemberID: 1, Alarm: pb.AlarmType_NOSPACE}))
}

// Writes the first `count` of these keys, and returns the revision after that.
func (r *round) fill(k keys, count int, options ...etcd.OpOption) int64 {
	r.write(k, r.order(count), options...)
	return r.revision()
}

func (r *round) write(k keys, order []int, options ...etcd.OpOption) {
	count, size := len(order), int(math.Min(txnOpsMax, float64(1<<20/k.valueBytes)))
	each((count+size-1)/size, 4, func(batch int) {
		var puts []etcd.Op
		for at := batch * size; at < count && len(puts) < size; at++ {
			puts = append(puts, etcd.OpPut(k.key(order[at]), k.value(order[at]), options...))
		}
		must(r.side.grpc.Txn(r.ctx).Then(puts...).Commit())
	})
}

// The order in which keys are written: ascending, or with odd seeds at random.
func (r *round) order(count int) []int {
	order := rand.New(rand.NewSource(*seed)).Perm(count)
	if *seed%2 == 0 {
		for at := range order {
			order[at] = at
		}
	}
	return order
}

func (r *round) revision() int64 {
	return must(r.side.grpc.Get(r.ctx, r.prefix)).Header.Revision
}

// Keys with a revision each, and after those one change of each quiet key.
type dataset struct {
	keys
	count         int
	firstRevision int64
	quiet         keys
	quietCount    int
}

// Its first puts also warm the system up, with gets and on both transports. A run with less work has
// fewer of those. It writes the other keys by transactions, unless a kind reads their history.
func writeDataset(s *side, needsHistory bool) *dataset {
	r := newRound(s, kind{name: "dataset"}, "grpc")
	defer r.cancel()
	d := &dataset{r.below("busy"), r.vary(20_000), r.revision() + 1, r.below("quiet"), r.vary(1_000)}
	order := r.order(d.count)
	warmUps := int(float64(d.count) * math.Min(1, *work))
	each(warmUps, callersMax, func(at int) {
		by, number := s.grpc, order[at]
		if at%8 == 0 {
			by = s.gateway
		}
		must(by.Put(r.ctx, d.key(number), d.value(number)))
		if at%3 == 0 {
			d.expect(must(by.Get(r.ctx, d.key(number))).Kvs, number, 1)
		}
	})
	if others := order[warmUps:]; needsHistory {
		each(len(others), 8*callersMax, func(at int) { must(r.Put(r.ctx, d.key(others[at]), d.value(others[at]))) })
	} else {
		r.write(d.keys, others)
	}
	r.fill(d.quiet, d.quietCount)
	s.writtenAt = time.Now()
	return d
}

// Calls `action` with each number below `count`, by so many callers. Passes on the first panic.
func each(count, callers int, action func(number int)) {
	var next atomic.Int64
	var trouble atomic.Value
	var running sync.WaitGroup
	for caller := 0; caller < callers; caller++ {
		running.Add(1)
		go func() {
			defer running.Done()
			for number := int(next.Add(1)) - 1; number < count && trouble.Load() == nil; number = int(next.Add(1)) - 1 {
				if text := troubleOf(func() { action(number) }); text != "" {
					trouble.CompareAndSwap(nil, text)
				}
			}
		}()
	}
	running.Wait()
	if text := trouble.Load(); text != nil {
		panic(text)
	}
}

func troubleOf(action func()) (trouble string) {
	defer func() {
		if cause := recover(); cause != nil {
			trouble = fmt.Sprint(cause)
		}
	}()
	action()
	return ""
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect(isRight bool, what string) {
	if !isRight {
		panic("wrong response: " + what)
	}
}
