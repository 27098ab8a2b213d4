// The kinds of etcd calls that are timed. Each prepares its data and returns its operation, which
// checks the response. The sizes in the descriptions are those without a seed.
package main

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/metadata"
)

type operation = func(number int)

type kind struct {
	name, work string
	// Operations that are measured: enough for about a second of etcd's CPU, or more if they write. The
	// wait for a flush has idle work, which varies by some tenths of a second.
	count, callers int
	traits         int
	prepare        func(r *round) operation
}

const (
	// Its operation writes.
	writes = 1 << iota
	// It has no keys of its own, so nothing is compacted after it.
	sharesDataset
	// The bound on its CPU is only an aim.
	countsLargeRange
	readsHistory
	// Its time has a bound too. It calls the gateway by HTTP/2, or that time would be the handshakes'.
	resumes
	grpcOnly
)

const leaseSeconds = 3_600

// Those that read the dataset's history come before the first that is followed by a compaction.
var kinds = []kind{
	{"get", "get of 256 B", 4_000, 64, sharesDataset, get()},
	{"get-alone", "get of 256 B", 800, 1, sharesDataset, get()},
	{"get-serializable", "serializable get", 4_000, 64, sharesDataset, get(etcd.WithSerializable())},
	{"range-100", "range of 100 keys", 800, 16, sharesDataset, wholeRange(100)},
	{"range-10000", "range of 10,000 keys", 40, 2, sharesDataset, wholeRange(10_000)},
	{"range-limit", "first 10 of 200 keys", 2_000, 16, sharesDataset, limitedRange(200)},
	{"range-limit-large", "first 10 of 10,000 keys", 200, 4, sharesDataset | countsLargeRange, limitedRange(10_000)},
	{"range-keys", "1,000 keys without values", 150, 4, sharesDataset, keysOnly},
	{"range-count", "count of 100 keys", 2_000, 16, sharesDataset, countOnly(100)},
	{"range-count-large", "count of 10,000 keys", 200, 4, sharesDataset | countsLargeRange, countOnly(10_000)},
	{"range-sorted", "newest 10 of 1,000 keys", 200, 4, sharesDataset, sortedRange},
	{"range-paged", "list of 20,000 keys in pages of 500", 4, 1, sharesDataset, pagedList},
	{"status", "Status", 4_000, 16, sharesDataset, status},
	{"member-list", "MemberList", 3_000, 16, sharesDataset, memberList},
	{"watch-create", "a watch is opened and closed", 1_000, 16, sharesDataset, watchCreate},
	{"watch-history", "one watcher reads 20,000 revisions", 2, 1, sharesDataset | readsHistory, watchHistory},
	{"watch-resume", "1,000 quiet watchers resume 20,000 revisions back", 1, 1, sharesDataset | readsHistory | resumes, watchResume},
	{"get-large", "get of 256 KiB", 400, 8, 0, getLarge},
	{"range-past", "range of 500 keys, 4 versions back", 200, 4, 0, pastRange},
	{"range-deleted", "range of 10 keys among 10,000 deleted", 200, 4, 0, deletedRange},
	{"put", "put of 256 B", 3_000, 64, writes, put(256)},
	{"put-alone", "put of 256 B", 500, 1, writes, put(256)},
	{"put-large", "put of 256 KiB", 100, 8, writes, put(256 << 10)},
	{"txn", "update if unchanged", 2_000, 64, writes, update},
	{"txn-contended", "commit on 10 contended keys", 500, 64, writes, contendedUpdate},
	{"txn-128-puts", "transaction of 128 puts", 100, 4, writes, manyPuts},
	{"txn-128-gets", "transaction of 128 gets", 300, 4, 0, manyGets},
	{"delete", "delete of a key", 3_000, 64, writes, deleteKey},
	{"delete-range", "delete of 10,000 keys", 6, 1, writes, deleteRange},
	{"lease-grant", "grant", 2_000, 64, writes, grant},
	{"lease-keep-alive", "keep-alive on a stream", 4_000, 16, 0, keepAlive},
	{"lease-time-to-live", "time to live, with 10 keys", 2_000, 16, 0, timeToLive},
	{"lease-revoke", "revoke with one key", 1_000, 64, writes, revoke(1)},
	{"lease-revoke-large", "revoke with 5,000 keys", 16, 1, writes, revoke(5_000)},
	{"watch-few", "put to 3 watchers", 1_500, 16, writes, fanOut(3)},
	{"watch-1000", "put to 1,000 watchers", 40, 1, writes, fanOut(1_000)},
	{"watch-spread", "put to one of 1,000 watchers", 2_000, 64, writes | grpcOnly, watchSpread},
	{"watch-unwanted", "put and delete of 2,000 keys past 10,000 prefix watchers", 6, 1, writes | grpcOnly, watchUnwanted},
	{"lock-service", "handover among 8, by Lock", 200, 8, writes, handover(lockService)},
	{"lock-recipe", "handover among 8, by Go's Mutex", 200, 8, writes | grpcOnly, handover(lockRecipe)},
	{"election", "handover among 8, by Campaign", 200, 8, writes, handover(election)},
	{"compact", "compaction of 10,000 changes", 8, 1, writes | grpcOnly, compaction},
}

// Spreads consecutive numbers over those below `count`.
func scatter(number, count int) int { return number * 7_919 % count }

// Reads `size` keys of the dataset, from a place that depends on the number.
func (r *round) slice(number, size int, options ...etcd.OpOption) (response *etcd.GetResponse, first int) {
	d := r.side.shared
	first = scatter(number, d.count-size+1)
	response = must(r.Get(r.ctx, d.key(first), append(options, etcd.WithRange(d.key(first+size)))...))
	expect(response.Count == int64(size), "the count")
	return response, first
}

func (r *round) sliceSize(size int) int {
	if size = r.vary(size); size < r.side.shared.count {
		return size
	}
	return r.side.shared.count
}

func get(options ...etcd.OpOption) func(*round) operation {
	return func(r *round) operation {
		d := r.side.shared
		return func(number int) {
			number = scatter(number, d.count)
			d.expect(must(r.Get(r.ctx, d.key(number), options...)).Kvs, number, 1)
		}
	}
}

func getLarge(r *round) operation {
	r.valueBytes = r.vary(256 << 10)
	r.fill(r.keys, 20)
	return func(number int) { r.expect(must(r.Get(r.ctx, r.key(number%20))).Kvs, number%20, 1) }
}

func wholeRange(size int) func(*round) operation {
	return func(r *round) operation {
		size := r.sliceSize(size)
		return func(number int) {
			response, first := r.slice(number, size)
			r.side.shared.expect(response.Kvs, first, size)
		}
	}
}

func limitedRange(size int) func(*round) operation {
	return func(r *round) operation {
		size, limit := r.sliceSize(size), r.vary(10)
		return func(number int) {
			response, first := r.slice(number, size, etcd.WithLimit(int64(limit)))
			r.side.shared.expect(response.Kvs, first, limit)
			expect(response.More, "more")
		}
	}
}

func keysOnly(r *round) operation {
	size, bare := r.sliceSize(1_000), r.side.shared.keys
	bare.valueBytes = 0
	return func(number int) {
		response, first := r.slice(number, size, etcd.WithKeysOnly())
		bare.expect(response.Kvs, first, size)
	}
}

func countOnly(size int) func(*round) operation {
	return func(r *round) operation {
		size := r.sliceSize(size)
		return func(number int) { r.slice(number, size, etcd.WithCountOnly()) }
	}
}

func sortedRange(r *round) operation {
	size := r.sliceSize(1_000)
	return func(number int) {
		response, _ := r.slice(number, size, etcd.WithLimit(10), etcd.WithSort(etcd.SortByModRevision, etcd.SortDescend))
		expect(len(response.Kvs) == 10, "the number of keys")
		for at, one := range response.Kvs[1:] {
			expect(one.ModRevision <= response.Kvs[at].ModRevision, "the order")
		}
	}
}

// As Kubernetes lists: each page begins after the last key, at the first page's revision.
func pagedList(r *round) operation {
	d, limit := r.side.shared, etcd.WithLimit(int64(r.vary(500)))
	return func(int) {
		for from, revision, listed := d.prefix, int64(0), 0; listed < d.count; {
			page := must(r.Get(r.ctx, from, etcd.WithRange(etcd.GetPrefixRangeEnd(d.prefix)), limit, etcd.WithRev(revision)))
			expect(page.Count == int64(d.count-listed), "the count")
			d.expect(page.Kvs, listed, len(page.Kvs))
			listed += len(page.Kvs)
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			if revision == 0 {
				revision = page.Header.Revision
			}
		}
	}
}

func pastRange(r *round) operation {
	size, later := r.vary(500), r.keys
	revision := r.fill(r.keys, size)
	for versions := r.vary(4); versions > 0; versions-- {
		later.valueBytes++
		r.fill(later, size)
	}
	return func(int) {
		r.expect(must(r.Get(r.ctx, r.prefix, etcd.WithPrefix(), etcd.WithRev(revision))).Kvs, 0, size)
	}
}

// As in a queue, whose consumed keys come before the live ones.
func deletedRange(r *round) operation {
	deleted := r.vary(10_000)
	r.fill(r.keys, deleted+10)
	must(r.side.grpc.Delete(r.ctx, r.key(0), etcd.WithRange(r.key(deleted))))
	return func(int) { r.expect(must(r.Get(r.ctx, r.prefix, etcd.WithPrefix())).Kvs, deleted, 10) }
}

func status(r *round) operation {
	// The client's own Status dials for each call.
	maintenance := pb.NewMaintenanceClient(r.ActiveConnection())
	return func(int) {
		response := must(maintenance.Status(r.ctx, &pb.StatusRequest{}))
		expect(response.Leader != 0 && response.DbSize > 0, "the leader or the size")
	}
}

func memberList(r *round) operation {
	return func(int) { expect(len(must(r.MemberList(r.ctx)).Members) == len(r.side.URLs), "the members") }
}

func put(valueBytes int) func(*round) operation {
	return func(r *round) operation {
		r.valueBytes = r.vary(valueBytes)
		before, order := r.revision(), r.order(r.total())
		return func(number int) {
			expect(must(r.Put(r.ctx, r.key(order[number]), r.value(number))).Header.Revision > before, "the revision")
		}
	}
}

// As Kubernetes updates: a transaction writes if the key is unchanged, and else reads it.
func (r *round) swap(number int, revision int64) *etcd.TxnResponse {
	key := r.key(number)
	isUnchanged := etcd.Compare(etcd.ModRevision(key), "=", revision)
	return must(r.Txn(r.ctx).If(isUnchanged).Then(etcd.OpPut(key, r.value(number))).Else(etcd.OpGet(key)).Commit())
}

func update(r *round) operation {
	r.fill(r.keys, r.total())
	stored := must(r.side.grpc.Get(r.ctx, r.prefix, etcd.WithPrefix())).Kvs
	return func(number int) { expect(r.swap(number, stored[number].ModRevision).Succeeded, "the comparison") }
}

func contendedUpdate(r *round) operation {
	count := r.vary(10)
	return func(number int) {
		for response := r.swap(number%count, 0); !response.Succeeded; {
			found := response.Responses[0].GetResponseRange().Kvs
			r.expect(found, number%count, 1)
			response = r.swap(number%count, found[0].ModRevision)
		}
	}
}

func (r *round) fullTxn(op func(at int) etcd.Op) []*pb.ResponseOp {
	ops := make([]etcd.Op, txnOpsMax)
	for at := range ops {
		ops[at] = op(at)
	}
	responses := must(r.Txn(r.ctx).Then(ops...).Commit()).Responses
	expect(len(responses) == txnOpsMax, "the number of responses")
	return responses
}

func manyPuts(r *round) operation {
	order := r.order(r.total() * txnOpsMax)
	return func(number int) {
		put := func(at int) etcd.Op { return etcd.OpPut(r.key(order[number*txnOpsMax+at]), r.value(at)) }
		for _, one := range r.fullTxn(put) {
			expect(one.GetResponsePut() != nil, "the response of a put")
		}
	}
}

func manyGets(r *round) operation {
	d := r.side.shared
	return func(number int) {
		chosen := func(at int) int { return scatter(number*txnOpsMax+at, d.count) }
		for at, one := range r.fullTxn(func(at int) etcd.Op { return etcd.OpGet(d.key(chosen(at))) }) {
			d.expect(one.GetResponseRange().Kvs, chosen(at), 1)
		}
	}
}

func deleteKey(r *round) operation {
	r.fill(r.keys, r.total())
	return func(number int) { expect(must(r.Delete(r.ctx, r.key(number))).Deleted == 1, "the number deleted") }
}

func (r *round) deleteKeys(first, count int) {
	response := must(r.Delete(r.ctx, r.key(first), etcd.WithRange(r.key(first+count))))
	expect(response.Deleted == int64(count), "the number deleted")
}

func deleteRange(r *round) operation {
	size := r.vary(10_000)
	r.fill(r.keys, r.total()*size)
	return func(number int) { r.deleteKeys(number*size, size) }
}

func grant(r *round) operation {
	return func(int) { expect(must(r.Grant(r.ctx, leaseSeconds)).TTL == leaseSeconds, "the TTL") }
}

// Grants leases with `size` keys each, in a folder for each.
func (r *round) leases(count, size int) []etcd.LeaseID {
	ids := make([]etcd.LeaseID, count)
	each(count, callersMax, func(at int) {
		ids[at] = must(r.side.grpc.Grant(r.ctx, leaseSeconds)).ID
		r.fill(r.below(strconv.Itoa(at)), size, etcd.WithLease(ids[at]))
	})
	return ids
}

// Lends each caller one of these, for the time of an operation.
func lend[T any](r *round, create func() T, use func(one T, number int)) operation {
	free := make(chan T, r.kind.callers)
	for len(free) < cap(free) {
		free <- create()
	}
	return func(number int) {
		one := <-free
		defer func() { free <- one }()
		use(one, number)
	}
}

func keepAlive(r *round) operation {
	ids, leases := r.leases(r.vary(200), 1), pb.NewLeaseClient(r.ActiveConnection())
	open := func() pb.Lease_LeaseKeepAliveClient { return must(leases.LeaseKeepAlive(r.ctx)) }
	return lend(r, open, func(stream pb.Lease_LeaseKeepAliveClient, number int) {
		id := int64(ids[number%len(ids)])
		check(stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		response := must(stream.Recv())
		expect(response.ID == id && response.TTL == leaseSeconds, "the lease or its TTL")
	})
}

func timeToLive(r *round) operation {
	size := r.vary(10)
	ids := r.leases(100, size)
	return func(number int) {
		response := must(r.TimeToLive(r.ctx, ids[number%len(ids)], etcd.WithAttachedKeys()))
		expect(response.TTL > 0 && len(response.Keys) == size, "the TTL or the keys")
	}
}

func revoke(size int) func(*round) operation {
	return func(r *round) operation {
		ids, before := r.leases(r.total(), r.vary(size)), r.revision()
		var revoked atomic.Int64
		return func(number int) {
			expect(must(r.Revoke(r.ctx, ids[number])).Header.Revision > before, "the revision")
			if revoked.Add(1) == int64(len(ids)) {
				expect(must(r.Get(r.ctx, r.prefix, etcd.WithPrefix(), etcd.WithLimit(1))).Count == 0, "keys are left")
			}
		}
	}
}

// Opens the watches on 12 streams, which the client spreads over the endpoints.
func (r *round) watches(ctx context.Context, count int, key func(int) string, options ...etcd.OpOption) []etcd.WatchChan {
	const streams = 12
	watches := make([]etcd.WatchChan, count)
	options = append(options, etcd.WithCreatedNotify())
	each(count, streams, func(at int) {
		// The client opens one stream for each set of metadata.
		own := metadata.AppendToOutgoingContext(ctx, "stream", r.prefix+strconv.Itoa(at%streams))
		watches[at] = r.Watch(own, key(at), options...)
		expect(receive(watches[at]).Created, "the watch is not created")
	})
	return watches
}

func receive(watch etcd.WatchChan) etcd.WatchResponse {
	response, isOpen := <-watch
	if !isOpen {
		panic("a watch has ended, or got nothing in time")
	}
	check(response.Err())
	return response
}

func (k keys) expectEvent(watch etcd.WatchChan, number int) {
	events := receive(watch).Events
	expect(len(events) == 1 && string(events[0].Kv.Value) == k.value(number), "the event")
}

func watchCreate(r *round) operation {
	return func(number int) {
		ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(r.ctx, "stream", strconv.Itoa(number)))
		defer cancel()
		expect(receive(r.Watch(ctx, r.key(number), etcd.WithCreatedNotify())).Created, "the watch is not created")
	}
}

func watchHistory(r *round) operation {
	d := r.side.shared
	return func(int) {
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		watch := r.Watch(ctx, d.prefix, etcd.WithPrefix(), etcd.WithRev(d.firstRevision))
		for next := d.firstRevision; next < d.firstRevision+int64(d.count); {
			for _, event := range receive(watch).Events {
				expect(event.Kv.ModRevision == next && len(event.Kv.Value) == d.valueBytes, "the event")
				next++
			}
		}
	}
}

// Ends when each watcher has the one change of its key, which follows the dataset's history.
func watchResume(r *round) operation {
	d := r.side.shared
	return func(int) {
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		for at, watch := range r.watches(ctx, d.quietCount, d.quiet.key, etcd.WithRev(d.firstRevision)) {
			d.quiet.expectEvent(watch, at)
		}
	}
}

// Each caller has a key with so many watchers. A put ends once all of them have its event.
func fanOut(watchers int) func(*round) operation {
	type watched struct {
		key     string
		watches []etcd.WatchChan
	}
	return func(r *round) operation {
		count, created := r.vary(watchers), 0
		create := func() watched {
			created++
			key := r.key(created)
			return watched{key, r.watches(r.ctx, count, func(int) string { return key })}
		}
		return lend(r, create, func(one watched, number int) {
			must(r.Put(r.ctx, one.key, r.value(number)))
			for _, watch := range one.watches {
				r.expectEvent(watch, number)
			}
		})
	}
}

func watchSpread(r *round) operation {
	watches := r.watches(r.ctx, r.vary(1_000), r.key)
	free := make(chan int, len(watches))
	for at := range watches {
		free <- at
	}
	return func(number int) {
		at := <-free
		must(r.Put(r.ctx, r.key(at), r.value(number)))
		r.expectEvent(watches[at], number)
		free <- at
	}
}

// A last put, which a watcher on each stream wants, shows that the changes before it were handled.
func watchUnwanted(r *round) operation {
	size, last := r.vary(2_000), r.prefix+"last"
	r.watches(r.ctx, r.vary(10_000), r.below("unwanted").key, etcd.WithPrefix())
	witnesses := r.watches(r.ctx, 12, func(int) string { return last })
	return func(number int) {
		r.fill(r.keys, size)
		r.deleteKeys(0, size)
		must(r.Put(r.ctx, last, r.value(number)))
		for _, watch := range witnesses {
			r.expectEvent(watch, number)
		}
	}
}

// Waits for the lock, and returns its release.
type acquire = func() (release func())

func handover(contender func(r *round, name string, lease etcd.LeaseID) acquire) func(*round) operation {
	return func(r *round) operation {
		var holder atomic.Int64
		create := func() acquire { return contender(r, r.prefix+r.stem+"lock", r.leases(1, 0)[0]) }
		return lend(r, create, func(lock acquire, number int) {
			release := lock()
			// The holder makes a call, so that a second one would have the time to show.
			holder.Store(int64(number))
			r.revision()
			expect(holder.Load() == int64(number), "two hold the lock")
			release()
		})
	}
}

func lockService(r *round, name string, lease etcd.LeaseID) acquire {
	service := v3lockpb.NewLockClient(r.ActiveConnection())
	return func() func() {
		key := must(service.Lock(r.ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(lease)})).Key
		expect(strings.HasPrefix(string(key), name), "the lock's key")
		return func() { must(service.Unlock(r.ctx, &v3lockpb.UnlockRequest{Key: key})) }
	}
}

func lockRecipe(r *round, name string, lease etcd.LeaseID) acquire {
	session := must(concurrency.NewSession(r.client, concurrency.WithLease(lease), concurrency.WithContext(r.ctx)))
	mutex := concurrency.NewMutex(session, name)
	return func() func() {
		check(mutex.Lock(r.ctx))
		return func() { check(mutex.Unlock(r.ctx)) }
	}
}

func election(r *round, name string, lease etcd.LeaseID) acquire {
	service := v3electionpb.NewElectionClient(r.ActiveConnection())
	return func() func() {
		request := &v3electionpb.CampaignRequest{Name: []byte(name), Lease: int64(lease), Value: []byte(r.value(0))}
		leader := must(service.Campaign(r.ctx, request)).Leader
		return func() { must(service.Resign(r.ctx, &v3electionpb.ResignRequest{Leader: leader})) }
	}
}

func compaction(r *round) operation {
	size, versions := r.vary(2_000), r.vary(5)
	revisions := make([]int64, r.total())
	r.fill(r.keys, size)
	for at := range revisions {
		for version := 0; version < versions; version++ {
			revisions[at] = r.fill(r.keys, size)
		}
	}
	return func(number int) {
		r.compact(revisions[number])
		_, err := r.side.grpc.Get(r.ctx, r.key(0), etcd.WithRev(revisions[number]-1))
		expect(err == rpctypes.ErrCompacted, "the history is still there")
	}
}
