// The load generator of the deployed comparison. It calls Shardglass through net/http and etcd
// or a front through etcd.go, so both sides pay for the same runtime and TLS library. SSL_CERT_FILE
// names the CA, and SHARDGLASS_TOKEN the token. Prints one line of JSON, unless
// its requests come from standard input (piped.go).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"shardglass"
)

var (
	target  = flag.String("target", "shardglass", "shardglass, etcd, or package: puts by ops/clients/go")
	urls    = flag.String("urls", "", "base URLs, separated by commas; requests take them in turn")
	op      = flag.String("op", "put", "put or get; for Shardglass also mix, and for etcd swap")
	clients = flag.Int("clients", 64, "callers, each with one request in flight")
	seconds = flag.Float64("seconds", 10, "how long to run")
	rate    = flag.Float64("rate", 0, "requests per second; 0: as fast as responses come")
	keys    = flag.Int64("keys", 20000, "number of keys, chosen at random")
	count   = flag.Int64("count", 0, "take this many keys in order, then stop")
	value   = flag.String("value", "", "the value to put, and to expect from a get")

	watchers       = flag.Int("watchers", 0, "of all keys, for etcd; each event is then one operation")
	isPiped        = flag.Bool("piped", false, "send the requests that standard input asks for")
	connectionsMax = flag.Int("connections", 0, "of net/http, to each URL; 0: no limit")
	skipsRefused   = flag.Bool("skip-refused", false, "try the next URL if one refuses the connection")
)

const requestTimeout = 10 * time.Second
const keyPrefix = "load-"

var errWrongValue = errors.New("a get did not return the value")
var errNoEvent = errors.New("a watcher did not get the event of a put")

type request func(ctx context.Context, key string) error

// Requests go round robin, as those of etcd's client do.
func shardglassRequest(endpoints []string) request {
	transport := &http.Transport{MaxIdleConnsPerHost: *clients, MaxConnsPerHost: *connectionsMax}
	send := httpRequest(&http.Client{Transport: transport})
	var turn atomic.Int64
	return func(ctx context.Context, key string) error {
		first := int(turn.Add(1))
		for next := first; ; next++ {
			err := send(ctx, endpoints[next%len(endpoints)]+"/v1/kv/"+key)
			isLast := next-first == len(endpoints)-1
			if !*skipsRefused || isLast || !errors.Is(err, syscall.ECONNREFUSED) {
				return err
			}
		}
	}
}

func httpRequest(client *http.Client) func(ctx context.Context, url string) error {
	authorization := "Bearer " + os.Getenv("SHARDGLASS_TOKEN")
	return func(ctx context.Context, url string) error {
		method := http.MethodGet
		if *op == "put" || (*op == "mix" && rand.Intn(2) == 0) {
			method = http.MethodPut
		}
		var body io.Reader
		if method == http.MethodPut {
			body = strings.NewReader(*value)
		}
		outgoing, err := http.NewRequestWithContext(ctx, method, url, body)
		if err != nil {
			return err
		}
		outgoing.Header.Set("Authorization", authorization)
		response, err := client.Do(outgoing)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if *op == "mix" && response.StatusCode == 404 && strings.Contains(string(text), "no-such-key") {
			return err
		}
		if response.StatusCode >= 300 {
			return fmt.Errorf("%s: %s", response.Status, text)
		}
		if err == nil && method == http.MethodGet && string(text) != *value {
			return errWrongValue
		}
		return err
	}
}

func packageRequest(endpoints []string) request {
	os.Setenv("SHARDGLASS_URL", strings.Join(endpoints, ","))
	log.SetOutput(io.Discard) // the package logs failed attempts
	return func(ctx context.Context, key string) error {
		return shardglass.Put(ctx, key, []byte(*value))
	}
}

type results struct {
	sync.Mutex
	latenciesMs []float64
	failed      int
	trouble     string
}

func (r *results) record(latency time.Duration, err error) {
	r.Lock()
	defer r.Unlock()
	if err != nil {
		r.failed++
		r.trouble = err.Error()
		return
	}
	r.latenciesMs = append(r.latenciesMs, latency.Seconds()*1000)
}

func (r *results) quantile(q float64) float64 {
	if len(r.latenciesMs) == 0 {
		return 0
	}
	sort.Float64s(r.latenciesMs)
	return r.latenciesMs[int(q*float64(len(r.latenciesMs)))]
}

// With a rate, latency counts from the moment at which a request was due.
func runCaller(send request, start time.Time, duration float64, sent *atomic.Int64, into *results) {
	for time.Since(start).Seconds() < duration {
		index := sent.Add(1) - 1
		key := rand.Int63n(*keys)
		if *count > 0 {
			if index >= *count {
				return
			}
			key = index
		}
		due := time.Now()
		if *rate > 0 {
			due = start.Add(time.Duration(float64(index) / *rate * float64(time.Second)))
			time.Sleep(time.Until(due))
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		err := send(ctx, fmt.Sprintf("%s%08d", keyPrefix, key))
		cancel()
		into.record(time.Since(due), err)
	}
}

func run(send request, duration float64) (*results, float64) {
	var all results
	var sent atomic.Int64
	var callers sync.WaitGroup
	start := time.Now()
	for i := 0; i < *clients; i++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			runCaller(send, start, duration, &sent, &all)
		}()
	}
	callers.Wait()
	return &all, time.Since(start).Seconds()
}

func main() {
	flag.Parse()
	connect := shardglassRequest
	if *target == "etcd" {
		connect = etcdRequest
	} else if *target == "package" {
		connect = packageRequest
	}
	send := connect(strings.Split(*urls, ","))
	if *isPiped {
		runPiped(send)
		return
	}
	// The first second opens the connections, and only its failures count.
	early, _ := run(send, 1)
	all, elapsed := run(send, *seconds)
	each := 1
	if *watchers > 0 {
		each = *watchers
	}
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations": each * len(all.latenciesMs),
		"early":      each * len(early.latenciesMs),
		"perSecond":  float64(each*len(all.latenciesMs)) / elapsed,
		"failed":     early.failed + all.failed,
		"trouble":    strings.TrimSpace(early.trouble + " " + all.trouble),
		"p50":        all.quantile(0.5),
		"p99":        all.quantile(0.99),
	})
}
