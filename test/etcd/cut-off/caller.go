// Reads and writes through all endpoints with etcd's own client, until it is killed. It prints a line
// for each call: its kind, its ms, and "ok" or its error.
//
// caller ENDPOINTS CA_FILE USER PASSWORD
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const deadline = 30 * time.Second

func main() {
	ca, err := os.ReadFile(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client, err := clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","),
		TLS:       &tls.Config{RootCAs: roots},
		Username:  os.Args[3],
		Password:  os.Args[4],
	})
	if err != nil {
		log.Fatal(err)
	}
	for reader := 0; reader < 3; reader++ {
		go repeat(client, "get", clientv3.OpGet("key"))
	}
	repeat(client, "put", clientv3.OpPut("key", "value"))
}

func repeat(client *clientv3.Client, kind string, op clientv3.Op) {
	for ; ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		start := time.Now()
		outcome := "ok"
		if _, err := client.Do(ctx, op); err != nil {
			outcome = err.Error()
		}
		cancel()
		fmt.Println(kind, time.Since(start).Milliseconds(), outcome)
	}
}
