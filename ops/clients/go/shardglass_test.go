// Tests against `shardglass dev`, which must be on the PATH: go test
package shardglass

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	cluster := exec.Command("shardglass", "dev", "--json", "--until-stdin-closes")
	cluster.Stderr = os.Stderr
	stdin, _ := cluster.StdinPipe()
	stdout, _ := cluster.StdoutPipe()
	if err := cluster.Start(); err != nil {
		log.Fatal(err)
	}
	var ready struct{ URL, Token string }
	if err := json.NewDecoder(stdout).Decode(&ready); err != nil {
		log.Fatal(err)
	}
	os.Setenv("SHARDGLASS_URL", ready.URL)
	os.Setenv("SHARDGLASS_TOKEN", ready.Token)
	m.Run()
	stdin.Close()
	cluster.Wait()
}

var background = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func TestAnyKeyAndValueAreReadBack(t *testing.T) {
	for key, value := range map[string][]byte{"a": {}, "../a b+c?é%2F#": {0, 255}} {
		equal(t, must(Get(background, key)), []byte(nil))
		equal(t, Put(background, key, value), nil)
		equal(t, must(Get(background, key)), value)
	}
}

func TestARejectionNamesItsCause(t *testing.T) {
	_, err := Request(background, Call{Method: "PUT", Path: "kv", Key: "absent", IfMatch: "*"})
	equal(t, strings.Contains(fmt.Sprint(err), "condition-failed"), true)
}

func TestAWriteWhoseResponseIsLostIsAppliedOnce(t *testing.T) {
	node, dropped := os.Getenv("SHARDGLASS_URL"), make(chan int, 100)
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(node)))
	forward.ModifyResponse = func(response *http.Response) error {
		dropped <- response.StatusCode
		panic(http.ErrAbortHandler)
	}
	proxy := httptest.NewServer(forward)
	defer proxy.Close()
	t.Setenv("SHARDGLASS_URL", proxy.URL+","+node)
	must(Request(background, Call{Method: "POST", Path: "add", Key: "visits"}))
	equal(t, must(Get(background, "visits")), []byte("1"))
	equal(t, <-dropped, 200)
}

func TestJSONBodiesAndAnyParametersAreSent(t *testing.T) {
	ops := `{"ops": [{"op": "put", "key": "list/a", "value": ""}, {"op": "put", "key": "list/b", "value": ""}]}`
	must(Request(background, Call{Method: "POST", Path: "atomic", Body: []byte(ops)}))
	query := map[string]string{"prefix": "list/", "reverse": "true"}
	var page struct{ Keys []struct{ Key string } }
	equal(t, json.Unmarshal(must(Request(background, Call{Method: "GET", Path: "keys", Query: query})).Body, &page), nil)
	equal(t, fmt.Sprint(page.Keys), "[{list/b} {list/a}]")
}

func TestAnUntrustedCertificateEndsAWatch(t *testing.T) {
	node := httptest.NewTLSServer(http.NotFoundHandler())
	defer node.Close()
	t.Setenv("SHARDGLASS_URL", node.URL)
	equal(t, strings.Contains(fmt.Sprint(Watch(background, "a", nil)), "x509"), true)
}

func TestAFailedWriteSaysWhetherItMayHaveBeenApplied(t *testing.T) {
	node := os.Getenv("SHARDGLASS_URL")
	for _, outcome := range []string{"unknown", "not_applied"} {
		body := fmt.Sprintf(`{"outcome":%q}`, outcome)
		failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, 504) }))
		defer failing.Close()
		t.Setenv("SHARDGLASS_URL", failing.URL+","+node)
		_, err := Request(background, Call{Method: "PUT", Path: "kv"}) // the node refuses it for lack of a key
		equal(t, strings.Contains(err.Error(), "the write may have been applied"), outcome == "unknown")
	}
}

func TestAnAddressNeedNotBeUTF8(t *testing.T) {
	ctx, stop := context.WithCancel(background)
	defer stop()
	equal(t, Put(ctx, "raw/1", []byte{255}), nil)
	var address string
	Discover(ctx, "raw/", func(found map[string]string) {
		address = found["raw/1"]
		stop()
	})
	equal(t, address, "\xff")
}

func TestASettingIsFollowedFromAbsentToDeleted(t *testing.T) {
	ctx, stop := context.WithCancel(background)
	defer stop()
	colours := make(chan []byte)
	go Watch(ctx, "colour", func(value []byte) { colours <- value })
	equal(t, <-colours, []byte(nil))
	equal(t, Put(ctx, "colour", []byte("blue")), nil)
	equal(t, <-colours, []byte("blue"))
	must(Request(ctx, Call{Method: "DELETE", Path: "kv", Key: "colour"}))
	equal(t, <-colours, []byte(nil))
}

func TestALockHasOneHolderAtATime(t *testing.T) {
	results := make(chan error)
	work := func(ctx context.Context, fencingToken string) error {
		if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > time.Minute {
			t.Error("the work may outlast the lock")
		}
		return Put(ctx, "turns", append(must(Get(ctx, "turns")), fencingToken+" "...))
	}
	for i := 0; i < 5; i++ {
		go func() { results <- WithLock(background, "jobs/nightly report", time.Minute, work) }()
	}
	for i := 0; i < 5; i++ {
		equal(t, <-results, nil)
	}
	var a, b, c, d, e int
	must(fmt.Sscan(string(must(Get(background, "turns"))), &a, &b, &c, &d, &e))
	equal(t, a < b && b < c && c < d && d < e, true)
}

func TestALockIsRenewedAndItsLossIsReported(t *testing.T) {
	err := WithRenewedLock(background, "leader", 16*time.Second, func(held context.Context, _ string) error {
		var lock struct{ Holder struct{ TTL float64 } }
		for before := 0.0; before == 0 || lock.Holder.TTL <= before+1; { // until a renewal adds to the TTL
			before = lock.Holder.TTL
			equal(t, sleep(held, 50*time.Millisecond), true)
			equal(t, json.Unmarshal(must(Request(held, Call{Method: "GET", Path: "locks/leader"})).Body, &lock), nil)
		}
		must(Request(background, Call{Method: "DELETE", Path: "kv", Key: "leader"}))
		sleep(held, time.Minute)
		equal(t, Put(held, "late", nil).Error(), "the lock leader is lost: context canceled")
		return held.Err()
	})
	equal(t, err, context.Canceled)
}

func TestAnInstanceIsFoundUntilItStops(t *testing.T) {
	ctx, stop := context.WithCancel(background)
	defer stop()
	instances, ended := make(chan string), make(chan error)
	go Discover(ctx, "web/", func(found map[string]string) { instances <- fmt.Sprint(found) })
	equal(t, <-instances, "map[]")
	serving, leave := context.WithCancel(ctx)
	go func() { ended <- Register(serving, "web/1", "a:80", 3*time.Second) }()
	for <-instances != "map[web/1:a:80]" {
	}
	must(Request(ctx, Call{Method: "DELETE", Path: "kv", Key: "web/1"})) // as if it had expired
	again := must(Request(ctx, Call{Method: "GET", Path: "kv", Key: "web/1", IfNoneMatch: `"0"`, Wait: time.Minute}))
	equal(t, again.Body, []byte("a:80"))
	leave()
	<-ended
	equal(t, must(Get(ctx, "web/1")), []byte(nil))
	for <-instances != "map[]" {
	}
}
