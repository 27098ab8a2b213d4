// The requests of etcd's own client, for load.go. They go to etcd and to Shardglass's fronts alike.
// CERT_DIR names a folder with a client certificate.
package main

import (
	"context"
	"crypto/tls"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	etcd "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

// All callers share one client, as etcd's documentation advises.
func etcdRequest(endpoints []string) request {
	client, err := etcd.New(etcd.Config{Endpoints: endpoints, TLS: etcdTLS()})
	if err != nil {
		log.Fatal(err)
	}
	if *op == "swap" {
		return swapRequest(client)
	}
	if *watchers > 0 {
		return watchedRequest(client)
	}
	return func(ctx context.Context, key string) error {
		if *op == "put" {
			_, err := client.Put(ctx, key, *value)
			return err
		}
		response, err := client.Get(ctx, key)
		if err == nil && (len(response.Kvs) != 1 || string(response.Kvs[0].Value) != *value) {
			return errWrongValue
		}
		return err
	}
}

func etcdTLS() *tls.Config {
	folder := os.Getenv("CERT_DIR")
	if folder == "" {
		return &tls.Config{}
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(folder, "client.crt"), filepath.Join(folder, "client.key"))
	if err != nil {
		log.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}}
}

// Updates a key as Kubernetes does: a transaction writes if the key is unchanged, and else reads it
// for the next attempt.
func swapRequest(client *etcd.Client) request {
	return func(ctx context.Context, key string) error {
		for revision := int64(0); ; {
			isUnchanged := etcd.Compare(etcd.ModRevision(key), "=", revision)
			response, err := client.Txn(ctx).If(isUnchanged).Then(etcd.OpPut(key, *value)).Else(etcd.OpGet(key)).Commit()
			if err != nil || response.Succeeded {
				return err
			}
			revision = response.Responses[0].GetResponseRange().Kvs[0].ModRevision
		}
	}
}

// Counts the watchers that have received each revision.
type arrivals struct {
	sync.Mutex
	byRevision map[int64]*arrival
}

type arrival struct {
	watchers int
	complete chan struct{}
}

func (a *arrivals) add(revision int64, count int) <-chan struct{} {
	a.Lock()
	defer a.Unlock()
	one := a.byRevision[revision]
	if one == nil {
		one = &arrival{complete: make(chan struct{})}
		a.byRevision[revision] = one
	}
	one.watchers += count
	if count > 0 && one.watchers == *watchers {
		close(one.complete)
	}
	return one.complete
}

// A put ends once every watcher has its event, so a backlog of events cannot flatter the rate.
func watchedRequest(client *etcd.Client) request {
	arrived := arrivals{byRevision: map[int64]*arrival{}}
	for index := 0; index < *watchers; index++ {
		// The client opens one stream for each set of metadata, and spreads streams over the endpoints.
		ctx := metadata.AppendToOutgoingContext(context.Background(), "watcher", strconv.Itoa(index))
		responses := client.Watch(ctx, keyPrefix, etcd.WithPrefix())
		go func() {
			for response := range responses {
				for _, event := range response.Events {
					arrived.add(event.Kv.ModRevision, 1)
				}
			}
			log.Fatal("a watch has ended")
		}()
	}
	return func(ctx context.Context, key string) error {
		response, err := client.Put(ctx, key, *value)
		if err != nil {
			return err
		}
		select {
		case <-arrived.add(response.Header.Revision, 0):
			return nil
		case <-ctx.Done():
			return errNoEvent
		}
	}
}
